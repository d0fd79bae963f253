#!/bin/sh
# test: long, 466 s; needs: clients
# Runs images.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/images.sh
