#!/bin/sh
# test: gate, 42 s
# tests/program/meshd/hostile-bus.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/hostile-bus.t" "$@"
