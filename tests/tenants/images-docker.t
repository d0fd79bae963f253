#!/bin/sh
# Runs images.sh on Docker.
LAB_ENGINE=docker
. tests/tenants/images.sh
