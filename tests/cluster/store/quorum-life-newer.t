#!/bin/sh
# test: long, 90 s
# tests/cluster/store/quorum-life.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/quorum-life.t" "$@"
