#!/bin/sh
# test: long, 519 s; needs: clients
# Runs images.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/images.sh
