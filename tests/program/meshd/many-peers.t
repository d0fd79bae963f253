#!/bin/sh
# test: long, 51 s
# meshd makes a peer of each of 200 members, and finds all of them reachable. Their addresses are local, so this kernel
# answers the echoes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/meshd.sh

MACHINES=200
DEVICE=ployz-mesh

# Prints a generated `NUMBER KEY OVERLAY` for each machine.
members() {
	perl -MMIME::Base64 -e '
		for my $n (1 .. $ARGV[0]) {
			my $key = pack "C*", 0xbe, $n, map { $_ * 7 % 256 } 3 .. 32;
			my @words = unpack "n8", "\xfd" . substr $key, 0, 15;
			printf "%d %s %s\n", $n, encode_base64($key, ""), join ":", map { sprintf "%x", $_ } @words;
		}' "$MACHINES"
}

has_all_peers() {
	[ "$(wg show "$DEVICE" peers | sort)" = "$(cut -d ' ' -f 2 "$work/members" | sort)" ]
}

mkdir -p /run/wireguard
start "$work/wireguard.log" wireguard-go -f "$DEVICE"
within 30 wireguard_answers "$DEVICE" || bail "wireguard-go does not start: $(cat "$work/wireguard.log")"
printf 'wireguard = auto\nsubnet = 10.101.0.0/24\n' >>"$work/ployz.conf"
cluster_begin
within 60 says ': ready' || bail "meshd does not start: $(cat "$work/meshd.log")"

members >"$work/members"
while read -r number key overlay; do
	# Uses a route instead of an address, because the kernel would compare all 200 addresses to choose the source of
	# each echo.
	must ip -6 route add local "$overlay/128" dev lo
	must as meshd append "ployz.v1.intent.subnet.10-101-$number" "{\"machine\":\"m$number\"}" 0
	must as meshd append "ployz.v1.intent.member.m$number" "{\"id\":\"m$number\",\"name\":\"m$number\",
		\"life_cycle\":\"active\",\"public_key\":\"$key\",\"subnet\":\"10.101.$number.0/24\"}" 0
done <"$work/members"
ok 'the device has the key of each member' within 60 has_all_peers

# meshd sends no echo to a peer without an endpoint.
wg show "$DEVICE" peers | sed 's/.*/peer & endpoint 127.0.0.1:9/' | xargs wg set "$DEVICE"
ok 'all members are reachable' within 60 status_says '$j->{ok}{mesh}{reachable}' "^$MACHINES\$"
done_testing
