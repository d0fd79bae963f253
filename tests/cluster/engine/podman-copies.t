#!/bin/sh
# test: long, 20 s; needs: clients
# Runs the test of moving volumes on Podman's socket.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh
. tests/lib/podman.sh

podman_start "$0"
# The results and the plan of that test become those of this one.
sh tests/cluster/engine/copies.t
