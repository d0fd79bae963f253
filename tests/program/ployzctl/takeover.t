#!/bin/sh
# test: gate, 7 s
# The search for a Compose project, the question, and the request of its takeover. The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
cat >"$work/compose.yaml" <<'END'
name: shop
services:
  db: {image: "db:2", restart: always, volumes: ["data:/data"]}
volumes: {data: {}}
END
PLOYZ_CONTEXT=./context SUDO_USER=ada tests/lib/transcript.pl tests/program/transcripts/takeover.txt "$work" "$bus_port"
