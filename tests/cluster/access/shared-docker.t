#!/bin/sh
# Runs shared.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/shared.sh
