#!/bin/sh
# test: long, 46 s; needs: clients other-debians
# Changes the subnet of a member as meshd(8) describes, and without the drain before it.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

set_subnet() {
	echo "subnet = $1.0.0/16" >>"$lab/m2/etc/ployz.conf"
	should inside m2 kill "$(cat "$lab/m2/run/meshd.pid")"
	should within 60 sh -c "ployzctl --dir $lab/m1 machine inspect m2 | grep -F $1."
}

serves_from() {
	should within 90 ctl status
	should ctl machine activate m2
	should ctl rebalance
	should ctl ps
	prints " m2  *ready .* $1\\."
	should within 30 fetch m1 shop.test
}

hosts_start 'docker docker'
should at m1 engine_image localhost/shop:1
web shop localhost/shop:1 'm1, m2'
should ctl deploy -f "$work/shop.yaml"
should ctl machine drain m2 --all --yes
set_subnet 172.30
serves_from 172.30
case_result 'a drained machine changes its subnet'

set_subnet 172.31
should within 60 sh -c "ployzctl --dir $lab/m1 doctor | grep 'machine drain MACHINE --all'"
web other localhost/shop:1 m2
refuses ctl plan -f "$work/other.yaml"
prints 'it cannot start containers'
should ctl machine drain m2 --all --yes
serves_from 172.31
case_result 'with containers, it gets no slot until the drain that doctor advises'
done_testing
