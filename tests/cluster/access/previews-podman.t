#!/bin/sh
# Runs previews.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/previews.sh
