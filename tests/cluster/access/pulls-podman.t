#!/bin/sh
# test: long, 40 s; needs: clients
# Runs pulls.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/pulls.sh
