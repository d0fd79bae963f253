#!/bin/sh
# test: gate, 25 s
# A machine that has joined another one has no store, and signs in at the first machine's store with its own key. When
# it is removed, it is cut off at once, and receives nothing when it returns.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_priority
need_wireguard
apart "$0"
. tests/lib/meshd.sh
. tests/lib/second.sh

REVOKED_MS=2000
store_conf=$work/run/store/store.conf

second_begin
wireguard_start "$work/wireguard.log" || bail "no WireGuard here: $(cat "$work/wireguard.log")"
echo 'wireguard = userspace' >>"$work/ployz.conf"
cluster_begin
ok 'a cluster of one machine, with a mesh' within 20 says ': ready' || diag "$(tail "$work/meshd.log" "$work/store.log")"
overlay=$(ip -6 -o addr show dev "$device" scope global | sed -n 's/.* \(fd[^ ]*\)\/128 .*/\1/p')
like "$(cat "$store_conf")" "listen: \"\[$overlay\]:7422\"" 'its store accepts other machines in the mesh alone'
store_reloads

# --- The second machine.

wireguard_start "$work/2/wireguard.log" two || bail "no WireGuard there: $(cat "$work/2/wireguard.log")"
second_joined
second_prepare
exits 0 'the second machine is prepared'
ok 'it has no store' test ! -e "$work/2/run/store/store.conf"
like "$(cat "$work/2/run/remotes/remotes.conf")" "\"nats-leaf://\[$overlay\]:7422\"" 'its local bus connects to that of the first one'
run two meshd --config "$work/2/ployz.conf" --prepare
is "$(stat -c %a "$work/2/credentials/bus.seed" "$work/2/run/nats.conf" | xargs)" '600 600' 'its seed is closed'

has_peer() {
	wg show "$device" peers | grep -qF "$key2"
}
is "$(grep -c nkey: "$store_conf")" 1 'the store has a user for the first machine'
run second_admit
exits 0 'the second one is admitted'
has_user() {
	grep -qF "$bus_key2" "$store_conf"
}
ok 'the store has a user for it at once' within 2 has_user
ok 'it is a peer' within 30 has_peer
second_start
ok 'its records are complete' within 60 two_says 'machine [a-z0-9]* \(web-02\), subnet' ||
	diag "$(tail -n 20 "$work/2/meshd.log" "$work/2/nats.log" "$work/store.log")"
run as operator last PLOYZ_INTENT "ployz.v1.intent.member.$machine2"
unlike "$out" '"seat"' 'without a store seat'
like "$out" "\"bus_key\":\"$bus_key2\"" 'with its key'
status_two() {
	run as_two operator request "ployz.v1.$machine2.meshd.status" '{}'
}
status_two
is "$(json '$j->{ok}{store}{state}')" good 'it reports the store'
is "$(json 'join ",", map { $_->{server} } @{$j->{ok}{store}{disks}}')" 'the local bus' 'and its own server alone'
mirrored_two() {
	status_two
	[ "$(json 'scalar grep { defined $_->{behind} && !$_->{behind} } @{$j->{ok}{store}{streams}}')" = 4 ]
}
ok 'it has local mirrors' within 20 mirrored_two
run as_two operator request "ployz.v1.$machine2.meshd.store.compact" '{"keep":10}'
like "$out" 'it is on another machine.*add --machine web-01' 'it does not change the streams of the store'
run two meshd --config "$work/2/ployz.conf" --prepare --init another
exits 1 'nor does it become the first machine of another cluster'
like "$err" 'cannot initialise cluster another: this machine belongs to store' 'and says so'

# --- Progress and output reach only the machine that requested them, and not even an attacker's server that has the
# second machine's seed.

rogue_port=10500
cat >"$work/2/rogue.conf" <<END
listen: "127.0.0.1:$rogue_port"
server_name: rogue
leafnodes { remotes: [ { urls: [ "nats-leaf://[$overlay]:7422" ], nkey: "$(cat "$work/2/credentials/bus.seed")" } ] }
END
start "$work/2/rogue.log" nsenter -t "$two_pid" -n -m nats-server -c "$work/2/rogue.conf"
rogue_pid=$started
rogue() {
	two bus "nats://127.0.0.1:$rogue_port" "$@"
}
within 30 rogue publish rogue.started '{}' || diag "$(cat "$work/2/rogue.log")"
start "$work/asked" as operator listen "ployz.v1.progress.$machine.*" 100 60
for subject in 'ployz.v1.progress.>' "ployz.v1.progress.$machine.output" "ployz.v1.progress.$machine2.*" '_INBOX.>'; do
	start "$work/2/heard.$subject" rogue listen "$subject" 100 60
done
# published as|as_two LISTENER MACHINE: agentd of the other machine sends progress there until it has arrived.
published() {
	"$1" agentd publish "ployz.v1.progress.$3.output" '{"kind":"line"}'
	grep -q "progress.$3.output" "$2"
}
ok 'the output that the first machine has asked for arrives there' within 20 published as_two "$work/asked" "$machine"
ok 'the second one gets what it has asked for' within 20 published as "$work/2/heard.ployz.v1.progress.$machine2.*" "$machine2"
status
is "$(cat "$work"/2/heard.* | grep -v "^ployz.v1.progress.$machine2\." | cut -c1-200)" '' 'and nothing else'
end_pid "$rogue_pid"
rm "$work/2/rogue.conf"

# --- A restart of the first machine needs no bus to know the second one.

before=$(sha256sum <"$store_conf")
rm "$store_conf"
prepare
is "$(sha256sum <"$store_conf")" "$before" 'prepared again: the same users'

# --- The second machine is removed.

reached() {
	as_two meshd request '$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' '' 1
}
ok 'it reaches the store' within 30 reached
closings() {
	grep -c 'Leafnode connection closed' "$work/store.log"
}
closed_before=$(closings)
is_revoked() {
	! has_user && ! has_peer && [ "$(closings)" -gt "$closed_before" ]
}
since=$(now_ms)
ask machine.state '{"machine":"web-02","life_cycle":"removed","force":true,"why":"stolen"}'
like "$out" '"life_cycle":"removed"' 'an operator removes it'
ok 'peer and user are gone, and its connection is closed' within 10 is_revoked || diag "$(tail -n 20 "$work/store.log" "$work/meshd.log")"
took=$(($(now_ms) - since))
ok "after $took ms" test "$took" -le "$REVOKED_MS"
ok 'it reports that itself' within 15 two_says 'operator .* has removed machine web-02 from the cluster: stolen' ||
	diag "$(tail -n 20 "$work/2/meshd.log")"
status_two
like "$(json 'join "\n", map $_->{what}, @{$j->{ok}{problems}}')" 'has removed machine web-02' 'also in its status'
ok 'the first machine keeps its link' linked

# --- It returns.

end_pid "$meshd2_pid"
end_pid "$nats2_pid"
second_start
ok 'when it returns, it knows that it was removed' within 30 two_says 'has removed machine web-02' ||
	diag "$(tail -n 20 "$work/2/meshd.log")"
run reached
exits 1 'it does not reach the store'
is "$(wg show "$device" peers)" '' 'nor the mesh'
end_pid "$meshd_pid"
wg set "$device" peer "$key2" allowed-ips "$(two ip -6 -o addr show dev "$device" scope global | awk '{ print $4 }')"
ip -6 route add "$(two ip -6 -o addr show dev "$device" scope global | awk '{ print $4 }')" dev "$device"
refused_key() {
	grep -q "authentication error.*$bus_key2" "$work/store.log"
}
ok 'even from inside the mesh the store refuses its key' within 60 refused_key || diag "$(tail "$work/store.log" "$work/2/nats.log")"
meshd_start
ok 'meshd ends that' within 30 eval '! has_peer'
is "$(grep -rlF "$(cat "$work/2/credentials/bus.seed")" "$work" | xargs -n 1 basename | sort | xargs)" 'bus.seed nats.conf' \
	'the seed is nowhere else'
done_testing
