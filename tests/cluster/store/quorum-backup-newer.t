#!/bin/sh
# test: long, 49 s
# tests/cluster/store/quorum-backup.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/quorum-backup.t" "$@"
