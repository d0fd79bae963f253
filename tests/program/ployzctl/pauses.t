#!/bin/sh
# test: gate, 5 s
# What ployzctl shows of long and refused pauses and of old standbys, and the due runs that leave a volume out.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
PLOYZ_CONTEXT=./context SUDO_USER=ada tests/lib/transcript.pl tests/program/transcripts/pauses.txt "$work" "$bus_port"
