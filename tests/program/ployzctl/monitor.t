#!/bin/sh
# test: gate, 27 s
# The requests, output and exit codes of `top`, `metrics`, the verbs for images, and `store dismiss`.
# The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/apart.sh
apart "$0" # no resolver answers there

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
PLOYZ_CONTEXT=./context SUDO_USER=ada tests/lib/transcript.pl tests/program/transcripts/monitor.txt "$work" "$bus_port"
