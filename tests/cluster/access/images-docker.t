#!/bin/sh
# Runs images.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/images.sh
