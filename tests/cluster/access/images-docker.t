#!/bin/sh
# test: long, 427 s; needs: clients
# Runs images.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/images.sh
