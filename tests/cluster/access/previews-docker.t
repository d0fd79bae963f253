#!/bin/sh
# test: long, 426 s; needs: clients
# Runs previews.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/previews.sh
