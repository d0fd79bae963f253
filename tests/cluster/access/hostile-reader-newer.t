#!/bin/sh
# test: long, 28 s
# tests/cluster/access/hostile-reader.t with the newer of the two versions of nats-server.
NATS_VERSION=newer
export NATS_VERSION
exec "$(dirname "$0")/hostile-reader.t" "$@"
