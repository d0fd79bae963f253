#!/bin/sh
# test: gate, 40 s
# The commands, output and exit codes of init, join, uninit, `machine add` and `upgrade run`, with fakes of systemctl,
# ssh, the container engine and the daemons.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/apart.sh
apart "$0"

bus_start && streams_make || bail 'cannot start the bus'
. tests/lib/fake-host.sh
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
mkdir -p /run/systemd/system
ln -s "$work/engine.sock" /run/docker.sock
for program in systemctl ssh dpkg-deb; do
	ln -s "$PWD/tests/lib/fake-host/$program" /usr/local/sbin/
done
for program in meshd agentd placerd leased routed dnsd certd timerd; do
	ln -sf "$PWD/tests/lib/fake-host/daemon" "$work/bin/$program"
done
BUS_PORT=$bus_port tests/lib/transcript.pl tests/program/transcripts/host.txt "$work" "$bus_port"
