#!/bin/sh
# test: gate, 11 s
# Tests that a query is not multiplied by resolvers that forward to each other, or by one that forwards to an alias of
# itself. The test counts the packets in its own network namespace.
. tests/lib/netns.sh
. tests/lib/fixture.sh
. tests/lib/tap.sh

ip link set lo up
one=$(free_port)
two=$(free_port)
alias=$(free_port)
mkdir "$work/one" "$work/two" "$work/three"

# resolver NAME ADDRESS:PORT UPSTREAM…: starts a dnsd without a bus.
resolver() {
	resolver_name=$1
	resolver_listen=$2
	shift 2
	for upstream; do
		set -- "$@" --forward "$upstream"
		shift
	done
	start "$work/$resolver_name.log" dnsd --config /dev/null --bus nats://127.0.0.1:1 --machine m1 --credentials "$work" \
		--state "$work/$resolver_name" --run "$work" --dns-listen "$resolver_listen" "$@"
	within 20 grep -q "listening on" "$work/$resolver_name.log"
}
datagrams() {
	sed -n 's/^Udp: \([0-9]\)/\1/p' /proc/net/snmp | cut -d ' ' -f 1
}
# asked PORT NAME: prints the response code, and sets $sent to the number of datagrams in the next 3 seconds.
asked() {
	before=$(datagrams)
	dig @127.0.0.1 -p "$1" +tries=1 +time=8 "$2" A >"$work/answer"
	sleep 3
	sent=$(($(datagrams) - before))
	sed -n 's/.*status: \([A-Z]*\).*/\1/p' "$work/answer"
}

resolver one "127.0.0.1:$one" "127.0.0.1:$two"
resolver two "127.0.0.1:$two" "127.0.0.1:$one"
ok 'two resolvers that forward to each other: one of them finds it' within 20 \
	grep -q 'it sends queries back to dnsd' "$work/one.log" "$work/two.log"
asked "$one" a.example >"$work/status"
like "$(cat "$work/status")" 'REFUSED|SERVFAIL' 'a question has an answer'
ok "and makes few packets ($sent)" test "$sent" -lt 60
asked "$two" b.example >"$work/status"
like "$(cat "$work/status")" 'REFUSED|SERVFAIL' 'so has one to the other'
ok "and makes few packets ($sent)" test "$sent" -lt 60

# Packets to the alias reach the resolver itself.
if nft "add table ip alias; add chain ip alias output { type nat hook output priority -100; };
	add rule ip alias output udp dport $alias redirect to :$two" 2>"$work/nft"; then
	end_pid "$started"
	resolver three "127.0.0.1:$two" "127.0.0.1:$alias"
	ok 'an alias of its own address is found' within 20 grep -q 'it sends queries back to dnsd' "$work/three.log"
	is "$(asked "$two" c.example)" REFUSED 'names are refused'
else
	diag "$(cat "$work/nft")"
	skip 'an alias of its own address' 'the kernel cannot redirect packets'
fi

done_testing
