#!/bin/sh
# Runs images.sh on Podman.
LAB_ENGINE=podman
. tests/tenants/images.sh
