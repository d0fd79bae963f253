#!/bin/sh
# test: long, 36 s; needs: clients other-debians
# Debian's newest dockerd with containerd's image store, on machines with few ephemeral ports, all of them low.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

hosts_start 'containerd containerd'
for member in $members; do
	inside "$member" sysctl -qw net.ipv4.ip_local_port_range='10000 12000' || bail 'cannot set the range of ports'
done
every_case "containerd's image store and a narrow port range"
done_testing
