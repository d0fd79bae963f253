#!/bin/sh
# Runs shared.sh on Podman.
LAB_ENGINE=podman
. tests/tenants/shared.sh
