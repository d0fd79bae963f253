#!/bin/sh
# tests/system/hostile-reader.t with the newer of the two versions of nats-server.
NATS_VERSION=2.15.1
export NATS_VERSION
exec "$(dirname "$0")/hostile-reader.t" "$@"
