#!/bin/sh
# test: long, 60 s
# Attacks on the stores of m1, m2 and m3: by root on m4, which has no seat, by a local user, from the network of a container,
# by an operator of one namespace, and with the key of a token.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"
lab_start 4 --engine fake

net() { # net MACHINE COMMAND…: runs the command in its network namespace.
	net_pid=$(boot_pid "$1")
	shift
	nsenter -t "$net_pid" -n "$@"
}
credential() {
	cat "$lab/$1/etc/credentials/$2"
}
key_of() {
	credential "$1" wireguard.key | wg pubkey
}
overlay_of() {
	net "$1" ip -6 -o addr show dev ployz-mesh scope global | awk '{ sub("/.*", "", $4); print $4; exit }'
}
bus_of() { # bus_of MACHINE COMMAND…: as an operator
	bus_machine=$1
	shift
	net "$bus_machine" bus nats://127.0.0.1:4222 "operator:$(credential "$bus_machine" operator.conf | sed -n 's/^password = //p')" "$@"
}
# edit CODE: evaluates Perl code with the JSON of the input in $j, and prints the result.
edit() {
	perl -MJSON::PP -e 'local $/; my $j = decode_json(<STDIN>); print JSON::PP->new->canonical->encode(eval $ARGV[0])' "$1"
}
note() { # note MACHINE PATH
	edit "\$j->$2" <"$lab/$1/state/meshd/quorum.json"
}
ask() { # ask MACHINE VERB BODY [KEY]: from m4
	net m4 direct "${4-$(credential m4 wireguard.key)}" "$(credential "$1" machine)" "$(key_of "$1")" "{\"verb\":\"$2\",\"body\":$3}"
}
leaf() { # leaf ADDRESS VERB…: from m4
	leaf_to=$1
	shift
	net m4 perl tests/lib/leaf.pl "$leaf_to" 7422 "$lab/m4/etc/credentials/bus.seed" "$@"
}
opens() { # opens ADDRESS PORT COMMAND…: tries to connect, with COMMAND as the prefix that selects the origin.
	opens_address=$1 opens_port=$2
	shift 2
	"$@" perl -MIO::Socket::IP -e 'exit !IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => $ARGV[1], Timeout => 2)' \
		"$opens_address" "$opens_port"
}
not() {
	! "$@"
}
nobody='setpriv --reuid 65534 --regid 65534 --clear-groups'
m1=$(credential m1 machine) m4=$(credential m4 machine)
overlay1=$(overlay_of m1) overlay2=$(overlay_of m2)

# --- a local user on a machine that has no store yet

start "$work/listener" net m2 $nobody perl -MIO::Socket::IP -e '$| = 1;
	my @sockets = map { IO::Socket::IP->new(LocalHost => $ARGV[0], LocalPort => $_, Listen => 9, ReuseAddr => 1) or die $@ } 6222, 7422, 40000;
	print "$$\n"; sleep' "$overlay2"
ok 'a local user can listen in the mesh' within 20 opens "$overlay2" 40000 net m1
ok 'refused: a local user accepts the routes of the stores (owner of the ports)' not opens "$overlay2" 6222 net m1
ok 'refused: a local user accepts the leaf links of the machines (owner of the ports)' not opens "$overlay2" 7422 net m1
kill "$(cat "$work/listener")"

# --- during a migration

touch "$work/hold/_cluster.idle"
start "$work/set" on m1 quorum set 3 --with m2 --with m3
setting=$started
within 90 grep -q 'stopped at failpoint' "$work/set" || bail "no migration: $(cat "$work/set")"
announced=$(note m4 '{next}')
like "$announced" '"generation":2' 'the next quorum is announced to a machine without a seat'
unlike "$announced" password 'refused: it reads the password of the routes in an announcement (only seats get it)'
like "$(echo | leaf "$overlay2" sign)" 'Authorization Violation' 'refused: it signs in at a store before the decision (closed store)'
like "$(echo '"verbose":false' | leaf "$overlay2" sign)" 'Authorization Violation' \
	'refused: it opens an anonymous leaf link before the decision (closed store)'
like "$(ask m2 load '{"config":{"name":"PLOYZ_INTENT"}}')" REFUSED 'refused: it fills a new store (only the coordinator)'
like "$(ask m2 inspect '{}')" REFUSED 'refused: it reads the state of a new store (only the coordinator)'
like "$(ask m2 flush '{}')" REFUSED 'refused: it makes a machine sync its disk (only the coordinator)'
like "$(ask m2 sync "{\"current\":$(note m4 '{current}')}")" '"server":' 'refused: it withdraws an announcement (only the coordinator)'
is "$(ask m1 sync "{\"current\":$announced}" | edit '$j->{ok}{current}{generation}')" 1 \
	'refused: it presents an announced quorum as decided (announcements are not signed)'
rm "$work/hold/_cluster.idle"
wait "$setting" || bail "the migration fails: $(cat "$work/set")"

# --- notes and requests

current=$(note m4 '{current}') before=$(note m2 '{current}')
own="\$j->{seats} = [{machine => '$m4', id => 'evil', public_key => '$(key_of m4)'}]"
while IFS='|' read -r what code; do
	answer=$(ask m2 sync "$(printf %s "$current" | edit "$code")" | cut -c 1-5)
	is "$answer $(note m2 '{current}') $(note m2 '{next}')" "{\"ok\" $before null" "refused: it $what (seat or signature)"
done <<END
gives itself the store|$own; \$j->{generation}++; delete \$j->{signature}; +{current => \$j}
changes the seats of a signed quorum|$own; \$j->{revision}++; +{current => \$j}
announces a migration|my %old = %\$j; \$j->{generation}++; \$j->{cluster} = 'evil'; +{current => {%old}, next => \$j}
replaces the password of the routes|\$j->{password} = 'evil'; +{current => \$j}
END
unlike "$(ask m2 sync "{\"current\":$current}")" password 'refused: it asks for the password of the routes (only seats get it)'
like "$(ask m2 probe '{}')" '"mirrors"' 'it can probe a machine'
is "$(ask m2 probe '{}' "$(wg genkey)")" closed "refused: a local user sends requests to meshd's port (key of the machine)"
like "$(ask m2 save '{"stream":"PLOYZ_STATUS"}')" REFUSED 'refused: it makes another machine save the store (only mirrors)'
like "$(ask m2 revoke "{\"id\":\"$m1\",\"life_cycle\":\"removed\"}")" REFUSED 'refused: it revokes a machine with a store (seats stay)'
like "$(ask m2 read '{"id":"guessed"}')" REFUSED "refused: it reads another machine's snapshot (random id)"
is "$(ask m2 probe "\"$(printf %070000d 0)\"")" closed 'refused: it sends meshd a request of 70 kB (largest request)'
# For two seconds after the migration, m4's own packet filter refuses links to all stores but the one that m4 prefers.
within 30 opens "$overlay2" 7422 net m4 || bail 'm4 does not reach the new store on m2'
is "$(echo | leaf "$overlay2" sign)" accepted 'the new store accepts its key'
like "$(echo '"verbose":false' | leaf "$overlay2" sign)" 'Authorization Violation' "refused: it opens an anonymous leaf link (the machines' keys)"

# --- the port of the routes

ok 'a seat reaches the routes of another one' within 30 opens "$overlay2" 6222 net m1
ok 'refused: it opens a route (only seats)' not opens "$overlay2" 6222 net m4
ok 'refused: a local user of a seat opens a route to another one (owner of the ports)' not opens "$overlay2" 6222 net m1 $nobody
ok 'refused: a local user of a seat opens a route to its store (owner of the ports)' not opens "$overlay2" 6222 net m2 $nobody

# Containers have no IPv6. This network has IPv6, and none of agentd's rules.
start "$work/container" unshare -n sh -c 'echo $$; exec sleep 600'
within 30 grep -q . "$work/container"
container="nsenter -n -t $(cat "$work/container")"
net m2 ip link add outer up type veth peer name inner netns "$(cat "$work/container")"
net m2 ip addr add fc00::1/64 dev outer nodad
$container sh -c 'ip link set inner up && ip addr add fc00::2/64 dev inner nodad && ip route add default via fc00::1'
ok "a container's network reaches the address in the mesh" within 20 opens "$overlay2" 7421 $container
ok 'refused: a container opens a route (only seats)' not opens "$overlay2" 6222 $container
is "$($container direct "$(credential m4 wireguard.key)" "$(credential m2 machine)" "$(key_of m2)" '{"verb":"probe","body":{}}')" closed \
	"refused: a container sends requests to meshd's port (address of a peer)"

has_tables() {
	[ "$(net m2 nft list tables | grep -Ec 'ployz-mesh-(ports|stores)')" -eq 2 ]
}
net m2 nft flush ruleset
ok 'the tables return after a flush' within 30 has_tables
ok 'refused: it opens a route after a flush of the packet filter (only seats)' not opens "$overlay2" 6222 net m4
tell_meshd() {
	inside m2 kill "-$1" "$(cat "$lab/m2/run/meshd.pid")"
}
tell_meshd STOP
net m2 nft flush ruleset
run inside m2 meshd --mesh --wireguard auto --credentials "$lab/m2/etc/credentials" --state "$lab/m2/state/meshd"
ok 'at boot they are set with the device, before the store starts' has_tables || diag "$err"
tell_meshd CONT

# --- an operator of one namespace

on m1 operator add shopper --namespaces shop --file "$work/shopper.conf" >/dev/null
grep '^network' "$lab/m1/run/operator.conf" >>"$work/shopper.conf"
shopper() {
	on m1 --context "$work/shopper.conf" "$@" 2>&1
}
ok 'refused: an operator of a namespace changes the quorum (scope)' \
	within 30 eval 'shopper quorum set 1 | grep -q "no scope for the cluster"'
# Each plan waits for the probe of m2.
tell_meshd STOP
plans=
for i in $(seq 12); do
	shopper quorum show >>"$work/plans" &
	plans="$plans $!"
done
ok 'refused: an operator of a namespace overloads meshd with plans (8 at a time)' \
	within 20 grep -q '8 requests of this kind are still running' "$work/plans"
tell_meshd CONT
# shellcheck disable=SC2086 # a list of pids
wait $plans

# --- the attacker resists its removal while m3 is offline

within 60 on m1 quorum set 1 --with m1 || bail "the store does not return to m1: $(on m1 quorum show 2>&1)"
record() {
	bus_of "$1" last PLOYZ_INTENT "ployz.v1.intent.member.$m4"
}
is_removed() {
	record "$1" | grep -q '"life_cycle":"removed"'
}
is_peer() {
	inside "$1" wg show ployz-mesh peers | grep -qF "$(key_of m4)"
}
fault kill m3
forged=$(record m1 | edit "\$j->{why} = 'resists'; \$j")
start "$work/resist" leaf "$overlay1" repeat "_R_.ployz.v1.intent.member.$m4" "$forged" "_INBOX.meshd.$m4.resist.ack"
ok 'the store acknowledges its appends' within 60 grep -x acknowledged "$work/resist"
ok 'it keeps appending its record' within 20 eval 'record m1 | grep -q resists'
run on m1 machine rm --force --yes "$m4"
exits 0 'refused: it prevents its removal by appending its record (the seats cut it off first)' || diag "$err"
ok 'refused: it reverts its removal by appending its record (saved removals)' within 20 eval '! is_peer m1 && ! is_peer m2'
ok 'the removal is its last record' within 90 is_removed m1
ok 'and it does not reach the store' not opens "$overlay1" 7422 net m4

# --- a token whose key is that of m4's device

for i in 1 2 3 4 5 6 7 8 9; do
	net m1 ip addr add "192.168.77.$i/32" dev eth0
done
ok 'a machine has ten endpoints' within 30 eval 'on m1 machine inspect m1 | grep -q 192.168.77.9'
run on m1 machine invite
exits 0 'and issues a token' || diag "$err"
BUS_SIGN=$lab/m1/etc/credentials/operator.conf run bus_of m1 request "ployz.v1.$m1.meshd.invite" \
	"{\"public_key\":\"$(key_of m4)\",\"bus_key\":\"$(credential m4 public-keys | sed -n 's/^bus = //p')\",\"lifetime\":\"10m\"}"
ok 'the holder of a token reaches the store' within 60 opens "$overlay1" 7422 net m4 || diag "$out$err"
ok "refused: the holder of a token connects to meshd's port (guests)" not opens "$overlay1" 7421 net m4

# --- a recovery from the mirror of m3, after a reboot of the only other machine that has seen the removal

for machine in m1 m2; do
	fault kill $machine
done
fault start m3
ok 'a machine that missed the removal has the peer' within 60 is_peer m3
within 90 on m3 recover --yes --from m3 || bail "no recovery: $(on m3 recover --yes --from m3 2>&1)"
like "$(record m3)" '"life_cycle":"active"' 'and recovers a log without the removal'
fault start m2
ok 'refused: it returns by a recovery from an older mirror (saved removals)' within 90 eval 'is_removed m3 && ! is_peer m3'

done_testing
