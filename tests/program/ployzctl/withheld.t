#!/bin/sh
# test: gate, 10 s
# Verbs that delete, overwrite, stop or deploy send no such request when one of their checks refuses.
# The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
echo 'key = CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=' >>"$work/context"
port=$(free_port)
start "$work/streams.log" tests/lib/fake-streams.pl "$port" "$work"
within 30 listens "127.0.0.1:$port" || bail 'cannot start the fake streams'
STREAM_PORT=$port PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/withheld.txt "$work" "$bus_port"
