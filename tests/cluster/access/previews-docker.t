#!/bin/sh
# Runs previews.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/previews.sh
