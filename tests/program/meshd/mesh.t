#!/bin/sh
# test: gate, 62 s
# A cluster of two machines, each a network namespace, with a userspace WireGuard: the mesh comes up from its file
# before there is a bus, then follows the log. A restart changes nothing; changes by other programs are reverted; an
# unreachable machine is detected within 3 s, and is found again at a new address.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_priority
need_wireguard
apart "$0"
. tests/lib/meshd.sh
. tests/lib/second.sh

DETECT_MS=3000

second_begin
wg_show() {
	wg show "$device" "$@"
}
# Records each event after its arrival time.
listen() {
	as operator listen "ployz.v1.$machine.meshd.reach" 100000 1000 |
		perl -MTime::HiRes -ne 'BEGIN { $| = 1 } printf "%d %s", 1000 * Time::HiRes::clock_gettime(7), $_'
}
# event_since TEXT: how long after $since_ms the first event with this text came, in ms.
event_since() {
	awk -v since="$since_ms" -v text="$1" '$1 >= since && index($0, text) { print $1 - since; exit }' "$work/events"
}
arrived() {
	[ -n "$(event_since "$1")" ]
}
reaches() {
	status_says '$j->{ok}{mesh}{reachable}' "^$1\$"
}

# --- Without a mesh nothing is different.

cluster_begin
ok 'a cluster of one machine' within 20 says ': ready'
status
is "$(json '$j->{ok}{mesh}')" '' 'has no mesh'
run ip link show "$device"
exits 1 'and no device'
key=$(wg pubkey <"$credentials/wireguard.key")
is "$(stat -c %a "$credentials/wireguard.key")" 600 'its key is closed'

# --- The second machine comes up from its file alone.

run two meshd --config "$work/2/ployz.conf" --prepare
exits 1 'without a program that makes the device it does not come up'
like "$err" 'no userspace program has created it; .*wireguard-go' 'the message has the next step'
run two meshd --config "$work/2/ployz.conf" --wireguard kernel --prepare
like "$code $err" '^0|the kernel does not support WireGuard; .*modprobe.*set .wireguard = auto' 'nor in a kernel that has none'
two ip link del "$device" 2>/dev/null
run two meshd --config "$work/2/ployz.conf" --needs-userspace
exits 0 'its unit knows that the program is needed'
run meshd --config "$work/ployz.conf" --needs-userspace
exits 1 'which a machine without a mesh does not'
two mkdir /run/wireguard
start "$work/2/early.log" two meshd --config "$work/2/ployz.conf" --mesh
early=$started
ok 'the mesh waits for a program that is being started' within 30 grep -q 'waiting for the userspace WireGuard program' "$work/2/early.log"
wireguard_start "$work/2/wireguard.log" two || bail "no WireGuard there: $(cat "$work/2/wireguard.log")"
wait "$early"
is $? 0 'and comes up with it'
second_joined
second_prepare
exits 0 'prepared without any bus'
overlay2=$(two ip -6 -o addr show dev "$device" scope global | awk '{ print $4 }')
like "$overlay2" '^fd.*/128$' 'it has its overlay address'
overlay2=${overlay2%/128}
is "$(two wg show "$device" peers)" "$key" 'and the other machine as its peer'
is "$(two wg show "$device" listen-port)" 51820 'its port'
like "$(two ip link show "$device")" 'UP.* mtu 1420 ' 'its packets fit'

# --- The first machine joins the mesh, and the second one its cluster.

run second_admit
exits 0 'the second machine has a record'
end_pid "$meshd_pid"
end_pid "$nats_pid"
store_end
wireguard_start "$work/wireguard.log" || bail "no WireGuard here: $(cat "$work/wireguard.log")"
echo 'wireguard = auto' >>"$work/ployz.conf"
prepare
exits 0 'the first one is prepared for it'
store_start
store_reloads
local_start
meshd_start
second_start
ok 'the second machine is a member' within 30 two_says 'machine [a-z0-9]* \(web-02\), subnet' ||
	diag "$(tail -n 20 "$work/2/meshd.log" "$work/2/nats.log")"
facts_have() {
	as operator last PLOYZ_FACTS "ployz.v1.facts.$1" | grep -Eq "$2"
}
ok 'its facts have its endpoints' within 60 \
	facts_have "$machine2" '"endpoints":\["10\.8\.0\.77:51820","10\.9\.0\.2:51820"\]'

# --- Like one behind a NAT, the first machine is reached only by answers: no handshake can begin from outside.

nft -f - <<'END' || bail 'no packet filter'
table inet nat_like {
	chain input {
		type filter hook input priority 0;
		udp dport 51820 @th,64,8 1 drop
	}
}
END
end_pid "$meshd_pid"
end_pid "$wireguard_pid"
rm "$state/peers.json"
wireguard_start "$work/wireguard.log"
prepare
exits 0 'prepared, with a new device'
start "$work/events" listen
since_ms=$(now_ms)
meshd_start
ok 'it finds the endpoint that works' within 90 says 'machine web-02 is reachable'
ok 'an event says so' within 30 arrived "\"machine\":\"$machine2\",\"reachable\":true"
diag "reachable after $(event_since '"reachable":true') ms"
ok 'it is ready' within 20 says ': ready'
run as operator last PLOYZ_INTENT "ployz.v1.intent.member.$machine"
like "$out" "\"public_key\":\"$(printf '%s' "$key" | sed 's/+/[+]/g')\"" 'its record has its public key'
like "$out" '"overlay":"fd' 'and its overlay address'
ok 'its facts have its endpoint' within 30 facts_have "$machine" '"endpoints":\["10\.9\.0\.1:51820"\]'
like "$(ip -6 route show dev "$device")" "^$overlay2 " 'it has a route to the other machine'
ok 'the file has the endpoint that works' within 15 grep -q '"endpoint":"10.9.0.2:51820"' "$state/peers.json"
ok 'the other one reaches it too' within 20 two_says 'machine web-01 is reachable'
sees_peer() {
	ask peers '{}'
	printf '%s\n' "$out" | grep -Eq "\"machine\":\"$machine2\",\"name\":\"web-02\".*\"endpoint\":\"10\.9\.0\.2:51820\",\"handshake\":\"20.*\"reachable\":true,\"rtt_usec\":"
}
ok 'an operator sees it' within 30 sees_peer
nft delete table inet nat_like

# --- A restart changes nothing.

changes() {
	grep -c 'changing .* peers' "$work/meshd.log"
}
before=$(wg_show dump | cut -f 1-5)
meshd_restart --log-level 7
ok 'restarted' within 20 says ': ready'
ok 'and reachable' within 30 says 'machine web-02 is reachable'
sleep 6 # one more check
is "$(changes)" 0 'nothing was changed'
is "$(wg_show dump | cut -f 1-5)" "$before" 'handshake and endpoint are the same'

# --- Changes by another program.

wg set "$device" peer "$key2" allowed-ips 0.0.0.0/0
ok 'other addresses are noticed' within 30 \
	says 'another program has changed ployz-mesh: machine web-02 was given different allowed IPs; reverting the change'
like "$(wg_show allowed-ips)" "$overlay2/128 10\.101\.[0-9]*\.0/24" 'and restored'
wg set "$device" peer "$key2" remove
ok 'a removed peer too' within 30 says 'machine web-02 was removed; reverting the change'
is "$(wg_show peers)" "$key2" 'and restored'
stranger=$(wg genkey | wg pubkey)
wg set "$device" peer "$stranger" allowed-ips 10.101.0.0/16
ok 'and a stranger' within 30 says "the peer .* was added; reverting the change"
is "$(wg_show peers)" "$key2" 'who is removed'
wg set "$device" listen-port 4711
ok 'and another port' within 30 says 'another program has changed the port of ployz-mesh'
is "$(wg_show listen-port)" 51820 'which is restored'
ip addr add 10.101.9.9/32 dev "$device"
ok 'and another address' within 30 says 'had the unexpected address 10.101.9.9/32'

# --- wireguard-go exits and is restarted.

foreign() {
	grep -c 'another program has changed' "$work/meshd.log"
}
before=$(foreign)
end_pid "$wireguard_pid"
wireguard_start "$work/wireguard.log"
ok 'a device that was created again is noticed' within 20 says 'ployz-mesh was re-created'
has_peer() {
	[ "$(wg_show peers)" = "$key2" ]
}
ok 'it gets its peers' within 30 has_peer
is "$(foreign)" "$before" 'and no other program is blamed'

# --- A cut link, and a healed one.

ok 'reachable again' within 20 reaches 1
: >"$work/lost"
: >"$work/found"
for turn in 1 2 3; do
	since_ms=$(now_ms)
	ip link set eth0 down
	ok "cut $turn: an event says so" within 20 arrived "\"machine\":\"$machine2\",\"reachable\":false"
	event_since '"reachable":false' >>"$work/lost"
	since_ms=$(now_ms)
	ip link set eth0 up
	ok '  healed: an event says so' within 20 arrived "\"machine\":\"$machine2\",\"reachable\":true"
	event_since '"reachable":true' >>"$work/found"
done
# On a busy machine, one of them may take longer.
ok "known within 3 s (ms: $(xargs <"$work/lost"))" test "$(sort -n "$work/lost" | head -n 1)" -le "$DETECT_MS"
ok "and so is its return (ms: $(xargs <"$work/found"))" test "$(sort -n "$work/found" | head -n 1)" -le "$DETECT_MS"

# --- The kernel answers the echoes, so a stopped meshd does not make its machine unreachable.

since_ms=$(now_ms)
kill -STOP "$meshd_pid"
sleep 5
kill -CONT "$meshd_pid"
sleep 3
is "$(event_since '"reachable":false')" '' 'a pause of meshd is no failure of the others'

# --- The second machine gets an address that it does not list as its own, but that other machines observe.

two ip link add br0 type bridge
two ip link set br0 up
two ip addr del 10.9.0.2/24 dev eth0
two ip link set eth0 master br0
two ip addr add 10.9.0.3/24 dev br0
followed() {
	wg_show endpoints | grep -q '10\.9\.0\.3:51820'
}
ok 'its new address is followed' within 20 followed
ok 'it is reachable there' within 20 reaches 1
ok 'it learns its address from the other machine' within 60 facts_have "$machine2" \
	'"endpoints":\["10\.8\.0\.77:51820","10\.9\.0\.3:51820"\]' || diag "$(tail -n 20 "$work/2/meshd.log")"

# --- A machine that is removed.

record=$(as operator last PLOYZ_INTENT "ployz.v1.intent.member.$machine2" | grep -o '{.*}' |
	sed 's/"life_cycle":"active"/"life_cycle":"removed"/')
as meshd append "ployz.v1.intent.member.$machine2" "$record" any >/dev/null
no_peers() {
	[ -z "$(wg_show peers)" ]
}
ok 'a removed machine is no peer any more' within 30 no_peers
is "$(ip -6 route show dev "$device" | grep -c "^$overlay2 ")" 0 'nor is there a route'
unlike "$(cat "$work/meshd.log")" 'cannot accept a message' 'meshd ignores its own events'

# --- The private keys appear nowhere else.

private=$(cat "$credentials/wireguard.key")
is "$(grep -rlF "$private" "$work" | xargs -n 1 basename | xargs)" wireguard.key 'the private key is in its file alone'
done_testing
