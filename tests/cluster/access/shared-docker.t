#!/bin/sh
# test: long, 656 s; needs: clients
# Runs shared.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/shared.sh
