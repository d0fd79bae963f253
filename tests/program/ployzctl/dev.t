#!/bin/sh
# test: gate, 39 s
# The programs, configuration, output and exit codes of `ployzctl dev` and of a lab of one machine, with fake daemons.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

[ -e /dev/net/tun ] || skip_all 'there is no /dev/net/tun'
apart "$0"
. tests/lib/fake-host.sh

mount -t tmpfs tmpfs /dev/shm || bail 'cannot mount /dev/shm'
echo 0 >/proc/sys/net/ipv4/ip_forward
tests/lib/transcript.pl tests/program/transcripts/dev.txt "$work"
