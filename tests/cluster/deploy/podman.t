#!/bin/sh
# test: long, 19 s; needs: clients
# Runs the end-to-end test of a deploy on Podman's socket.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh
. tests/lib/podman.sh

podman_start "$0"
sh tests/cluster/deploy/deploy.t
