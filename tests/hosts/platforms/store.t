#!/bin/sh
# test: long, 63 s; needs: clients other-debians
# New addresses for all machines, and the report of the writes that a recovery loses.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

move() { # move MACHINE
	inside "$1" sh -ec 'ip address flush dev eth0; ip address add "$1/24" dev eth0' sh "192.0.2.${1#m}"
}

is_alone() {
	! on m1 lease ls
}

reports_loss() {
	on m3 doctor >"$work/output" 2>&1
	grep -q 'machine m1: acknowledged changes were lost' "$work/output"
}

secret() { # secret MACHINE NAME
	echo value | on "$1" secret set "$2"
}

lab_store='' lab_start 3 --engine fake --forward none
within 60 ctl doctor || bail 'the cluster is not healthy'
for member in $members; do
	move "$member"
done
happens 30 is_alone || wrong 'the store is still reached'
refuses on m1 machine endpoint m2 example.test
prints "cannot use endpoint 'example.test'"
refuses on m1 machine endpoint m9 192.0.2.9
prints 'no machine of the mesh has this name'
for member in m2 m3; do
	should on m1 machine endpoint "$member" "192.0.2.${member#m}"
	prints "^machine $member answers at 192.0.2.${member#m}:51820\$"
done
happens 120 on m2 machine rtt || should on m2 machine rtt
healthy
case_result '`machine endpoint` joins machines that all have new addresses'

should secret m1 shop/kept
happens 30 grep -rqa shop.kept "$lab/m3/state/bus" || wrong 'the mirror of m3 lacks the secret'
should ctl store dismiss
prints '^no machine reports lost changes$'
fault cut m3
happens 60 secret m1 shop/lost || wrong 'the old store takes no write'
# A follower whose store was m3 needs some seconds to attach again.
happens 30 grep -q shop.lost "$lab/m1/state/meshd/tail-PLOYZ_SECRETS.json" || wrong 'meshd has not seen the write'
happens 90 on m3 recover --yes || wrong 'the recovery is refused'
fault heal
happens 90 reports_loss || wrong "the loss is not reported: $(cat "$work/output")"
prints 'secret shop/lost'
refuses grep shop/kept "$work/output"
case_result 'a machine that leaves a generation reports the writes that are lost with it'

inside m1 sh -c 'kill -KILL $(cat "$1/run/meshd.pid")' sh "$lab/m1"
happens 30 reports_loss || wrong "the report has not survived a restart: $(cat "$work/output")"
happens 60 all_answer || wrong "$(cat "$work/answer")"
should on m3 store dismiss
prints '^secret shop/lost '
refuses reports_loss
case_result 'the report lasts until an operator dismisses it'
done_testing
