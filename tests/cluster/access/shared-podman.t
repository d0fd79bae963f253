#!/bin/sh
# test: long, 613 s; needs: clients
# Runs shared.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/shared.sh
