#!/bin/sh
# Runs shared.sh on Podman.
LAB_ENGINE=podman
. tests/cluster/access/shared.sh
