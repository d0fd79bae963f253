#!/bin/sh
# test: gate, 3 s
# Verbs, options and manifest keys that are new, in clusters with older machines. The store is real, and the daemons
# are fakes. $NEXT is the ployzctl of tests/lib/next.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
bus_start && streams_make || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
NEXT=$(realpath "$BUILD/next/bin/ployzctl") PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/novelty.txt "$work" "$bus_port"
