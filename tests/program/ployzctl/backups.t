#!/bin/sh
# test: gate, 15 s
# What the verbs for off-site backups remove and overwrite, and that each of their checks prevents it.
# The store is real; the daemons and restic are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
echo 'key = CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=' >>"$work/context"
PATH=$PWD/tests/lib/fake-repository:$PATH
port=$(free_port)
start "$work/streams.log" tests/lib/fake-streams.pl "$port" "$work"
within 30 listens "127.0.0.1:$port" || bail 'cannot start the fake streams'
BUS_URL=$bus_url STREAM_PORT=$port HOME=$work PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/backups.txt "$work" "$bus_port"
