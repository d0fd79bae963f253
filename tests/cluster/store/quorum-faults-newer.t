#!/bin/sh
# test: long, 83 s
# tests/cluster/store/quorum-faults.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/quorum-faults.t" "$@"
