#!/bin/sh
# test: gate, 2 s
# dnsd finds a resolver that is written to /etc/resolv.conf after its start.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"

answers() {
	[ "$(dig @127.0.0.1 -p 5353 +short +tries=1 +time=2 late.example A)" = 192.0.2.7 ]
}

cat >"$work/unbound.conf" <<END
server:
	interface: 127.0.0.7
	username: ""
	chroot: ""
	pidfile: ""
	use-syslog: no
	local-data: "late.example A 192.0.2.7"
END
: >"$work/resolv.conf"
mount --bind "$work/resolv.conf" /etc/resolv.conf || bail 'cannot replace /etc/resolv.conf'
start "$work/upstream.log" unbound -d -c "$work/unbound.conf"
start "$work/dnsd.log" dnsd --config /dev/null --bus nats://127.0.0.1:1 --machine m1 --credentials "$work" \
	--state "$work" --run "$work" --dns-listen 127.0.0.1:5353
within 30 grep -q 'listening on' "$work/dnsd.log"
like "$(dig @127.0.0.1 -p 5353 late.example A)" 'status: REFUSED' 'without a resolver, a name is refused'
echo 'nameserver 127.0.0.7' >"$work/resolv.conf"
ok 'the new resolver is used' within 60 answers
done_testing
