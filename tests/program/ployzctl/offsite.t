#!/bin/sh
# test: gate, 10 s
# The requests, output and exit codes of the verbs for off-site backups.
# The store is real; the daemons and restic are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
ln -s "$PWD/tests/lib/fake-restic/recovery" "$work/listed.recovery"
PATH=$PWD/tests/lib/fake-restic:$PATH
HOME=$work PLOYZ_CONTEXT=./context SUDO_USER=ada tests/lib/transcript.pl tests/program/transcripts/offsite.txt "$work" "$bus_port"
