#!/bin/sh
# Runs images.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/images.sh
