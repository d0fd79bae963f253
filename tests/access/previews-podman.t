#!/bin/sh
# Runs previews.sh on Podman.
LAB_ENGINE=podman
. tests/access/previews.sh
