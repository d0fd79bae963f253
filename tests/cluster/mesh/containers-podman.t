#!/bin/sh
# test: long, 23 s; needs: clients
# Runs the test of containers on two machines with Podman and its firewall rules.
command -v podman >/dev/null || {
	echo '1..0 # SKIP podman is not installed'
	exit
}
PAIR_ENGINE=podman exec sh tests/cluster/mesh/containers-apart.t
