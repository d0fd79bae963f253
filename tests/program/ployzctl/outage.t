#!/bin/sh
# test: gate, 25 s
# The requests, output and exit codes of verbs that are interrupted, or whose daemon or store is down.
# The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make && mirrors_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
# shellcheck disable=SC2154 # bus_start sets store_pid
BUS_URL=$bus_url STORE_PID=$store_pid PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/outage.txt "$work" "$bus_port"
