#!/bin/sh
# test: gate, 44 s
# The requests, output and exit codes of plan, deploy, rollback, logs and the other verbs for namespaces.
# The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

bus_start && streams_make || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
PLOYZ_CONTEXT=./context SUDO_USER=ada tests/lib/transcript.pl tests/program/transcripts/deploy.txt "$work" "$bus_port"
