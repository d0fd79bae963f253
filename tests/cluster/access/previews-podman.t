#!/bin/sh
# test: long, 111 s; needs: clients
# Runs previews.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/previews.sh
