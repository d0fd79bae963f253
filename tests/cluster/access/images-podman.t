#!/bin/sh
# test: long, 282 s; needs: clients
# Runs images.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/images.sh
