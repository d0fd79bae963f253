#!/bin/sh
# test: long, 40 s; needs: clients
# Runs pulls.sh on Docker.
LAB_ENGINE=docker
. tests/cluster/access/pulls.sh
