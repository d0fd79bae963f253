#!/bin/sh
# test: gate, 28 s
# The requests, output and exit codes of the verbs that open a stream to agentd.
# The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
port=$(free_port)
start "$work/streams.log" tests/lib/fake-streams.pl "$port" "$work"
within 30 listens "127.0.0.1:$port" || bail 'cannot start the fake streams'
STREAM_PORT=$port LOCAL_PORT=$(free_port) PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/streams.txt "$work" "$bus_port"
