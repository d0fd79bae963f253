#!/bin/sh
# test: gate, 10 s
# tests/program/meshd/manifests.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/manifests.t" "$@"
