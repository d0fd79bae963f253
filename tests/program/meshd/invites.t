#!/bin/sh
# test: gate, 57 s
# Invites: one token admits one machine. Real nats-servers, meshd and WireGuard; the joining machines are simulated by
# requests on the local bus (join.t has real ones).
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/meshd.sh
ip link add eth0 type veth peer name eth1
ip addr add 10.9.0.1/24 dev eth0
ip link set eth0 up

ctl() {
	run ployzctl --context "$work/operator.conf" "$@"
}
log_of() { # log_of KIND NAME: stores the last entry in $out.
	run as operator last PLOYZ_INTENT "ployz.v1.intent.$1.$2"
}
# invite [MORE]: issues an invite, and sets $secret and $invite. MORE: further fields of the request.
invite() {
	guest new >"$work/guest"
	guest_secret=$(sed -n 1p "$work/guest")
	ask invite "$(sed -n "2s/}\$/${1-}}/p" "$work/guest")"
	invite=$(json '$j->{ok}{invite}')
	fingerprint=$(json '$j->{ok}{fingerprint}')
}
# admit MACHINE NAME KEY [SECRET]: requests admission, and stores the answer in $out.
admit() {
	run as meshd request "ployz.v1.$machine.meshd.admit" "$(guest admit "${4-$guest_secret}" "$invite" "$fingerprint" "$1" "$2" "$3")" 20
}

cluster_begin
ok 'a cluster' within 30 says ': ready'
cp "$credentials/operator.conf" "$work/operator.conf"
printf 'bus = %s\nmachine = %s\n' "$url" "$machine" >>"$work/operator.conf"

# --- it needs a mesh
ctl machine invite
exits 6 'machine invite without a mesh'
like "$err" 'cannot issue an invite: machine web-01 has no mesh; set .wireguard = auto. in '"$work"'/ployz.conf, and run .systemctl restart ployz\.target.' 'is refused with the next step'
end_pid "$meshd_pid"
start "$work/wireguard.log" wireguard-go -f ployz-mesh
within 30 wireguard_answers ployz-mesh || bail "no WireGuard here: $(cat "$work/wireguard.log")"
echo 'wireguard = auto' >>"$work/ployz.conf"
end_pid "$nats_pid"
store_end
prepare
store_start
local_start
meshd_start
has_mesh() {
	ctl machine invite && [ "$code" -eq 0 ]
}
ok 'with one it prints a token' within 20 has_mesh || diag "$(cat "$work/meshd.log" "$work/store.log")"
ctl machine invite
is "$(printf '%s\n' "$out" | wc -l)" 1 'which is the only line'
like "$err" 'admits one machine and expires in 10m' 'and for how long'
key=$(wg pubkey <"$credentials/wireguard.key")
run guest read "$out"
ok 'the token has the key of this machine' sh -c "printf '%s' '$out' | grep -Fqx 'key $key'"
like "$out" '^endpoints 10\.9\.0\.1:51820$' 'and its endpoints'
ctl machine invite --lifetime soon
exits 2 'a lifetime that is none'

# --- one machine
invite
isnt "$invite" '' 'an invite'
guest_key=$(sed -n '2s/.*"public_key":"\([^"]*\)".*/\1/p' "$work/guest")
is_peer() {
	wg show ployz-mesh allowed-ips | grep -F "$guest_key" | grep -Eq '	fd[0-9a-f:]+/128$'
}
ok 'its guest is a peer of the mesh with one address' within 30 is_peer
ok 'and a user of the store' within 30 grep -q "_INBOX.meshd.$invite" "$work/run/store/store.conf"
like "$(nft list table inet ployz-mesh-guests)" 'tcp dport 7422 accept' 'the packet filter restricts it'
unlike "$(cat "$state/peers.json")" "$guest_key" 'the next boot does not know it'
log_of invite "$invite"
like "$out" "\"issuer\":\"$machine\",\"state\":\"issued\"" 'is in the log'
unlike "$(cat "$state/guests.json") $out $(cat "$work/meshd.log")" "$guest_secret" 'the secret of its token is nowhere'
key=$(guest key)
admit mbbbbbbbbbbb web-01 "$key" "$(guest new | sed -n 1p)"
like "$out" 'not signed with the token'\''s key; *|not signed with the token' 'another token is refused'
admit mbbbbbbbbbbb web-01 "$key"
like "$out" '"ok":.*"id":"mbbbbbbbbbbb","name":"web-01-2"' 'a machine is admitted; its name is the next free one'
like "$out" '"overlay":"fd[0-9a-f:]*".*"subnet":"10\.101\.[0-9]*\.0/24".*"life_cycle":"joining"' 'with overlay address and subnet'
record=$(json 'my $m = $j->{ok}{member}; "$m->{name} $m->{subnet} $m->{overlay}"')
log_of invite "$invite"
like "$out" '"state":"used","machine":"mbbbbbbbbbbb"' 'the invite is used'
admit mbbbbbbbbbbb web-01 "$key"
is "$(json 'my $m = $j->{ok}{member}; "$m->{name} $m->{subnet} $m->{overlay}"')" "$record" 'asked again: the same answer'
admit mccccccccccc other "$(guest key)"
like "$out" 'another machine has used the invite' 'a stolen token that was used is worth nothing'
log_of member mccccccccccc
is "$(printf '%s' "$out" | grep -c life_cycle)" 0 'nothing of that machine is in the log'

# --- it signs in
log_of member mbbbbbbbbbbb
as meshd append ployz.v1.intent.member.mbbbbbbbbbbb "$(printf '%s' "$out" | sed 's/"joining"/"active"/; s/^[^{]*//')" any >/dev/null
ok 'then the invite ends' within 30 grep -q "\"invite\":\"$invite\".*\"ended\":true" "$state/guests.json"
admit mbbbbbbbbbbb web-01 "$key"
like "$out" 'the invite has expired' 'and admits nobody any more'
admit mccccccccccc other "$(guest key)"
like "$out" 'another machine has used the invite' 'a second machine is told why'

# --- a member falsely claims to have the store
log_of member mbbbbbbbbbbb
as meshd append ployz.v1.intent.member.mbbbbbbbbbbb "$(printf '%s' "$out" | sed 's/}$/,"seat":true}/; s/^[^{]*//')" any >/dev/null
invite
admit mhhhhhhhhhhh later "$(guest key)"
is "$(json 'join " ", map { $_->{id} } grep { $_->{seat} } @{$j->{ok}{members}}')" "$machine" \
	'a new machine is told where the store is, whatever the records say'

# --- a machine with an older version
invite
key=$(guest key)
for version in '"0.5.0"' null; do
	run as meshd request "ployz.v1.$machine.meshd.admit" "$(guest admit "$guest_secret" "$invite" "$fingerprint" mooooooooooo older "$key" |
		sed "s/\"version\":\"[^\"]*\"/\"version\":$version/")" 20
	like "$out" '"REFUSED".*its version of Ployz is older than' "a machine with version $version is refused"
done
admit mooooooooooo older "$key"
like "$out" '"ok":.*"id":"mooooooooooo"' 'the same token admits it after its upgrade'

# --- revoked tokens
ctl token rm "$invite"
like "$code $err" '^6 .*has used it' 'a used token cannot be revoked'
invite
ctl token ls
like "$out" "^$invite " 'token ls lists an unused one'
ctl token rm "$invite"
admit mrrrrrrrrrrr other "$(guest key)"
like "$out" 'the invite was revoked' 'a revoked token admits no machine'
ok 'and its invite ends' within 30 grep -q "\"invite\":\"$invite\"[^}]*\"ended\":true" "$state/guests.json"
for change in 'add ada --namespaces shop' 'rm ada'; do
	ctl operator add ada --cluster --file "$work/ada.conf"
	guest new >"$work/guest"
	guest_secret=$(sed -n 1p "$work/guest")
	run env BUS_SIGN="$work/ada.conf" bus "$url" operator: request "ployz.v1.$machine.meshd.invite" "$(sed -n 2p "$work/guest")"
	invite=$(json '$j->{ok}{invite}')
	# shellcheck disable=SC2086 # a list of words
	ctl operator $change
	admit mrrrrrrrrrrr other "$(guest key)"
	like "$out" 'the invite was revoked' "nor does one after \`operator $change\`"
done

# --- the token of another cluster
invite
own=$fingerprint
fingerprint=$(printf %032d 0)
admit mccccccccccc other "$(guest key)"
like "$out" 'the token belongs to another cluster' 'the token of another cluster is refused'
fingerprint=$own

# --- the id of another machine
invite
admit mbbbbbbbbbbb thief "$(guest key)"
like "$out" 'machine web-01-2 already has the id mbbbbbbbbbbb' 'the id of another machine is refused'

# --- many machines at once that request the same name
for i in 2 3 4 5 6 7; do
	invite
	guest admit "$guest_secret" "$invite" "$fingerprint" "mddddddddd$i$i" node "$(guest key)" >"$work/admit.$i"
done
pids=
for i in 2 3 4 5 6 7; do
	as meshd request "ployz.v1.$machine.meshd.admit" "$(cat "$work/admit.$i")" 20 >"$work/admitted.$i" 2>&1 &
	pids="$pids $!"
done
# shellcheck disable=SC2086 # pids
wait $pids
is "$(cat "$work"/admitted.? | grep -c '"ok"')" 6 'six machines at once are admitted'
for field in name subnet overlay; do
	is "$(sed -n "s/^[^}]*\"$field\":\"\\([^\"]*\\)\".*/\\1/p" "$work"/admitted.? | sort -u | wc -l)" 6 "no two have the same $field"
done

# --- one token, two machines at once
invite
for i in 2 3; do
	guest admit "$guest_secret" "$invite" "$fingerprint" "meeeeeeeee$i$i" pair "$(guest key)" >"$work/admit.$i"
	as meshd request "ployz.v1.$machine.meshd.admit" "$(cat "$work/admit.$i")" 20 >"$work/pair.$i" 2>&1 &
	eval "pair_$i=$!"
done
wait "$pair_2" "$pair_3"
is "$(cat "$work"/pair.? | grep -c '"ok"') $(cat "$work"/pair.? | grep -c 'has used the invite')" '1 1' \
	'one token admits one of two machines'

# --- the invite is used in the log, and meshd has not received the acknowledgement
invite
key=$(guest key)
run guest admit "$guest_secret" "$invite" "$fingerprint" muuuuuuuuuuu unacknowledged "$key"
public_key=$(json '$j->{public_key}')
as meshd append "ployz.v1.intent.invite.$invite" \
	"{\"id\":\"$invite\",\"issuer\":\"$machine\",\"state\":\"used\",\"machine\":\"muuuuuuuuuuu\",\"public_key\":\"$public_key\"}" any >/dev/null
admit muuuuuuuuuuu unacknowledged "$key"
like "$out" '"life_cycle":"joining"' 'an admission continues after a lost acknowledgement'
ok 'and the issuer waits for that machine' grep -q muuuuuuuuuuu "$state/guests.json"

# --- an operator removes a machine that has not signed in
invite
key=$(guest key)
admit miiiiiiiiiii unwanted "$key"
ctl machine rm unwanted --yes
exits 0 'a joining machine is removed'
admit miiiiiiiiiii unwanted "$key"
like "$out" 'cannot admit machine unwanted' 'its repeated request is refused'
log_of member miiiiiiiiiii
like "$out" '"life_cycle":"removed"' 'and does not undo the removal'
invite
admit miiiiiiiiiii unwanted "$key"
like "$out" 'it was removed by an operator' 'nor does another invite'

# --- a machine whose join was abandoned
invite
key=$(guest key)
admit mjjjjjjjjjjj slow "$key"
subnet=$(json '$j->{ok}{member}{subnet}' | cut -d . -f 1-3 | tr . -)
log_of subnet "$subnet"
claim=$out
as meshd append ployz.v1.intent.member.mjjjjjjjjjjj '{"id":"mjjjjjjjjjjj","life_cycle":"removed"}' any >/dev/null
invite
admit mjjjjjjjjjjj slow "$key"
like "$out" '"life_cycle":"joining"' 'another invite admits it again'
log_of subnet "$subnet"
isnt "$out" "$claim" 'with a new claim on its subnet: the old one had lapsed, and others may be replacing it'

# --- no subnet is left
seq 0 255 | xargs -P 4 -I N env BUS_SIGN="$credentials/meshd.conf" bus "$url" "meshd:$(secret meshd)" append \
	ployz.v1.intent.subnet.10-101-N '{"machine":"mffffffffff"}' any >/dev/null
invite
key=$(guest key)
# Like a machine that joins, it repeats a request that the store has not finished.
refused_late() {
	admit mgggggggggg late "$key"
	printf '%s' "$out" | grep -Eq 'cannot admit machine late: (10\.101\.0\.0/16 has no free subnet|it was removed: no subnet was available)'
}
ok 'without a free subnet a machine is refused' within 100 refused_late
log_of member mgggggggggg
like "$out" '"life_cycle":"removed"' 'and does not stay in the log'
ok 'its invite ends' within 30 grep -q "\"invite\":\"$invite\".*\"ended\":true" "$state/guests.json"

# --- time
invite ',"lifetime":"1s"'
like "$out" 'INVALID' 'a lifetime of a second is refused'
invite ',"lifetime":"1m"'
kept=$invite
meshd_restart
ok 'meshd restarted' within 30 says ': ready'
ok 'the invite is known' grep -q "$kept" "$state/guests.json"
guest_key=$(sed -n '2s/.*"public_key":"\([^"]*\)".*/\1/p' "$work/guest")
ok 'and its guest is a peer again' within 15 is_peer
nft delete table inet ployz-mesh-guests
ok 'a removed table of the packet filter comes back' within 20 nft list table inet ployz-mesh-guests
end_pid "$meshd_pid"
sed -i 's/"boot":"[^"]*"/"boot":"another"/g' "$state/guests.json"
meshd_start
expired() {
	log_of invite "$kept" && printf '%s' "$out" | grep -q '"state":"expired"'
}
ok 'a reboot of the issuer ends it' within 15 expired
removed() {
	log_of member mddddddddd22 && printf '%s' "$out" | grep -q '"life_cycle":"removed"'
}
ok 'and removes machines that have not signed in' within 20 removed
none_joining() {
	ctl machine ls && [ "$code" -eq 0 ] && ! printf '%s' "$out" | grep -q ' joining '
}
ok 'none is left half-joined' within 30 none_joining

# --- permissions
ctl operator add bob --namespaces '*' --file "$work/bob.conf"
run env BUS_SIGN="$work/bob.conf" bus "$url" "operator:$(secret operator)" request "ployz.v1.$machine.meshd.invite" "$(sed -n 2p "$work/guest")"
like "$out" 'operator bob has no scope for the cluster' 'inviting needs the scope for the cluster'
done_testing
