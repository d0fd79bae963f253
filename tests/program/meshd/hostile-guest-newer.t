#!/bin/sh
# test: gate, 21 s
# tests/program/meshd/hostile-guest.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/hostile-guest.t" "$@"
