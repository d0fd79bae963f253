#!/bin/sh
# test: long, 159 s
# Tests which store each bus uses: after the growth to three stores, a relabelling and a restart, and while a store is
# slow, cut off from the others, or lost.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

link_of() { # link_of MACHINE: prints both ends of its leaf link.
	inside "$1" ss -Htnp state established 'dport = 7422' | awk '/nats-server/ { print $3, $4 }'
}
uses() { # uses MACHINE STORE
	link_of "$1" | grep -qF "[$(cat "$work/$2.overlay")]:7422" || ! sleep 0.3
}
has_left() { # has_left MACHINE STORE
	link_of "$1" | grep -qvF "[$(cat "$work/$2.overlay")]:7422" || ! sleep 0.3
}
signal_store() { # signal_store MACHINE SIGNAL
	inside "$1" kill "-$2" "$(cat "$lab/$1/run/store.pid")"
}
deploys() { # deploys MACHINE
	manifest_next "$work/next.yaml"
	on "$1" deploy -f "$work/next.yaml" >"$work/next.out" 2>&1 </dev/null || ! sleep 1
}

lab_store=
lab_start 4 --engine fake
for member in $members; do
	inside "$member" ip -6 -brief address show dev ployz-mesh scope global | grep -o 'fd[0-9a-f:]*' >"$work/$member.overlay"
done
for member in m1 m2 m3; do
	ok "the bus of $member uses its own store" within 60 uses $member $member
done
buses=$(cat "$lab"/m?/run/bus.pid) || bail 'the buses have no pid files'

near=m1
! uses m4 m1 || near=m3
signal_store m2 KILL
ok 'a bus leaves a store that ends' within 30 has_left m2 m2
ok '  and deploys work' within 90 deploys m2 || diag "$(cat "$work/next.out")"
on m1 region set eu compute >/dev/null
for member in m4 $near; do
	run on m1 machine label "$member" --region eu
	exits 0 "$member gets another region"
done
links=$(link_of m2 && link_of m4) failed=0 until=$(($(centiseconds) + 3000))
while [ "$(centiseconds)" -lt $until ]; do
	deploys m1 || failed=$((failed + 1))
	sleep 3
done
is "$failed $(link_of m2 && link_of m4)" "0 $links" 'during a series of deploys, none fails and no link moves'
ok 'then the bus returns to its own store' within 90 uses m2 m2
ok 'and a bus without a store moves to that of its region' within 90 uses m4 $near
like "$(grep -m 1 nats-leaf "$lab/m4/run/remotes/remotes.conf")" "$(cat "$work/$near.overlay")" '  with which it will also start'

link=$(link_of m4)
signal_store $near STOP
sleep 8
signal_store $near CONT
ok 'deploys work after a store was slow for 8 s' within 90 deploys m4 || diag "$(cat "$work/next.out")"
is "$(link_of m4)" "$link" '  and its links were kept'
is "$(cat "$lab"/m?/run/bus.pid)" "$buses" 'no bus was restarted'

# Each bus was started with the address of m1 alone, and knows the other stores only while they are advertised.
inside m1 nft -f - <<'END'
table ip6 apart {
	chain input {
		type filter hook input priority 0
		tcp sport 6222 drop
		tcp dport 6222 drop
	}
}
END
for member in m1 m4; do
	ok "the bus of $member avoids a store that is cut off from the others" within 90 has_left "$member" m1
done
ok '  and deploys work' within 90 deploys m1 || diag "$(cat "$work/next.out")"
inside m1 nft delete table ip6 apart

within 90 all_answer || bail "the machines do not answer: $(cat "$work/answer")"
for lost in m1 m2 m3; do
	! uses m4 $lost || break
done
fault cut "$lost"
ok "a bus leaves a lost machine before the servers' pings time out" within 9 has_left m4 "$lost"
[ -z "${SHOW-}" ] || diag "$(grep -Ei 'leaf link|local bus|reach the store' "$work/lab.log")"
done_testing
