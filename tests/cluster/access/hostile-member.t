#!/bin/sh
# test: long, 85 s
# An attacker controls one of three machines, with its keys and passwords. This tests the attacks on the other machines
# and the protections that refuse them. The last section confirms the abilities that ployz(8) lists under
# "A compromised machine".
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/apart.sh

need_wireguard
# 2.10 does not limit what a leaf link publishes.
need_nats newer
apart "$0"
PATH=$BUILD/nats/$version:$PATH

lab=$work/lab
start "$work/lab.log" ployzctl dev --machines 3 --keep-store --dir "$lab" --engine fake
within 120 grep -q '^ready in' "$work/lab.log" || bail "the machines are not ready: $(tail -n 30 "$work/lab.log")"

for machine in m1 m2 m3; do
	eval "pid_$machine=$(pgrep -of "dev boot $machine $lab/")"
done
on() { # on MACHINE COMMAND…: runs the command as root on that machine.
	eval "on_pid=\$pid_$1"
	shift
	nsenter -t "$on_pid" -n -m --wd="$PWD" "$@"
}
id_of() {
	cat "$lab/$1/etc/credentials/machine"
}
m1=$(id_of m1) m2=$(id_of m2) m3=$(id_of m3)
overlay_of() {
	on "$1" ip -6 -o addr show dev ployz-mesh scope global | awk '{ sub("/.*", "", $4); print $4; exit }'
}
overlay1=$(overlay_of m1) overlay2=$(overlay_of m2) overlay3=$(overlay_of m3)
lan1=$(sed -n 's/^  m1  *\([0-9.]*\) .*/\1/p' "$work/lab.log")
root_key=$lab/m1/etc/credentials/operator.conf
# bus MACHINE USER COMMAND…: runs tests/tool/bus with a password of this machine.
bus_of() {
	bus_machine=$1 bus_user=$2
	shift 2
	on "$bus_machine" bus nats://127.0.0.1:4222 \
		"$bus_user:$(secret_of "$bus_machine" "$bus_user")" "$@"
}
ctl() {
	ployzctl --dir "$lab/m1" "$@"
}

# refused WHAT PROTECTION REGEX: checks that the last `run` printed a match and did not report success.
refused() {
	like "$out$err" "$3" "refused: $1 ($2)"
}

# --- the store, attacked with the raw leaf protocol

# leaf MACHINE VERB…: runs tests/lib/leaf.pl with the key of this machine.
leaf() {
	leaf_machine=$1
	shift
	on "$leaf_machine" perl tests/lib/leaf.pl "$overlay1" 7422 "$lab/$leaf_machine/etc/credentials/bus.seed" "$@"
}
# each PROTECTION REGEX: checks each `WHAT|…` line of $work/attempts against its outcome in $work/outcomes.
each() {
	cut -d '|' -f 1 "$work/attempts" | paste -d '|' - "$work/outcomes" >"$work/tried"
	while IFS='|' read -r what outcome; do
		like "$outcome" "$2" "refused: it $what ($1)"
	done <"$work/tried"
}
public_of() {
	sed -n 's/^bus = //p' "$lab/$1/etc/credentials/public-keys"
}
secret_of() { # secret_of MACHINE USER
	sed -n 's/^password = //p' "$lab/$1/etc/credentials/$2.conf"
}
is "$(echo | leaf m2 sign)" accepted 'the machine signs in at the store with its key'
is "$(echo "\"nkey\":\"$(public_of m2)\",SIGNATURE" | leaf m2 sign)" accepted 'as this test does it'
cat >"$work/attempts" <<END
signs in at the store as another machine|"nkey":"$(public_of m3)",SIGNATURE
signs in at the store as the machine that has it|"nkey":"$(public_of m1)",SIGNATURE
signs in at the store as another machine, without a signature|"nkey":"$(public_of m3)"
signs in at the store without a key|"verbose":false
signs in as the administrator, with the password that it has|"user":"admin","pass":"$(secret_of m2 admin)"
signs in as the administrator of the store|"user":"admin","pass":"$(secret_of m1 admin)"
signs in at the store as an operator|"user":"operator","pass":"$(secret_of m1 operator)"
END
cut -d '|' -f 2 "$work/attempts" | leaf m2 sign >"$work/outcomes"
each "the machines' keys" 'Authorization Violation'

# The subjects that another machine may subscribe to.
cat >"$work/attempts" <<END
answers in the place of another machine's agentd|LS+ ployz.v1.$m3.agentd.list
answers in the place of another machine's gateway|LS+ ployz.v1.$m3.routed.applied
answers in the place of another machine's resolver|LS+ ployz.v1.$m3.dnsd.applied
answers in the place of another machine's placerd|LS+ ployz.v1.$m3.placerd.probe
admits machines in the place of another machine|LS+ ployz.v1.$m3.meshd.admit
reads an answer to another machine's leased|LS+ _INBOX.leased.$m3.a.b
reads an answer to another machine's operators|LS+ _INBOX.operator.$m3.a.b
reads progress and output for another machine|LS+ ployz.v1.progress.$m3.d1
END
cut -d '|' -f 2 "$work/attempts" | leaf m3 try >"$work/outcomes"
is "$(sort -u "$work/outcomes")" accepted 'another machine may subscribe to all of it'
cut -d '|' -f 2 "$work/attempts" | leaf m2 try >"$work/outcomes"
each 'permissions of the leaf link' 'Permissions Violation for Subscription'

# JetStream answers such requests of users without permissions: tests/program/meshd/hostile-bus.t. A stream can still be deleted
# in another way: tests/program/meshd/hostile-guest.t.
cat >"$work/attempts" <<END
asks to delete the log|\$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT
empties the log|\$JS.ployz.API.STREAM.PURGE.PLOYZ_INTENT
deletes an entry of the log|\$JS.ployz.API.STREAM.MSG.DELETE.PLOYZ_INTENT
changes the limits of the log|\$JS.ployz.API.STREAM.UPDATE.PLOYZ_INTENT
replaces the log by another one|\$JS.ployz.API.STREAM.RESTORE.PLOYZ_INTENT
asks to delete the leases|\$JS.ployz.API.STREAM.DELETE.KV_PLOYZ_LEASES
fills the store with a stream of its own|\$JS.ployz.API.STREAM.CREATE.OTHER
deletes the local mirror of another machine|\$JS.$m3.API.STREAM.DELETE.PLOYZ_INTENT
pulls from a consumer to any subject|\$JS.ployz.API.CONSUMER.MSG.NEXT.PLOYZ_INTENT.c
commands the store's server|\$SYS.REQ.SERVER.PING
says which machines another one reaches|ployz.v1.$m3.meshd.reach
END
sed "s/.*|\(.*\)/LMSG \1 _INBOX.meshd.$m2.a.b 2\t{}/" "$work/attempts" | leaf m2 try >"$work/outcomes"
each 'permissions of the leaf link' 'Permissions Violation for Publish'
echo 'sends a message of 100 MB' >"$work/attempts"
echo "LMSG ployz.v1.$m3.agentd.list 99999999" | leaf m2 try >"$work/outcomes"
each 'largest message' 'Maximum Payload'

# A wildcard subscription is accepted, but receives only the permitted subjects.
for machine in m1 m2; do
	start "$work/everything.$machine" leaf "$machine" listen 600 '>' 'ployz.v1.progress.*' 'ployz.v1.progress.*.*' '_INBOX.*.*.*.*'
	eval "everything_$machine=$started"
	within 20 grep -q ready "$work/everything.$machine" || bail "no subscription: $(cat "$work/everything.$machine")"
done
printf 'namespace: shop\nservices: {web: {image: x, ready: {running: 100ms}, replicas: 3}}\n' >"$work/shop.yaml"
run ctl deploy -f "$work/shop.yaml"
exits 0 'a deploy of the first machine' || diag "$out$err"
gets() { # gets MACHINE REGEX
	grep -Eq "$2" "$work/everything.$1"
}
ok 'which gets its progress in this way' within 20 gets m1 '^ployz\.v1\.progress\.'
ok 'and its answers' within 20 gets m1 "^_INBOX\.leased\.$m1\."
ok 'the attacked machine gets the requests to its own daemons' within 20 gets m2 "^ployz\.v1\.$m2\."
for machine in m1 m2; do
	eval "end_pid \$everything_$machine"
done
unlike "$(cat "$work/everything.m2")" '^ployz\.v1\.progress\.' \
	'refused: it reads the progress of deploys by a wildcard (permissions of the leaf link)'
unlike "$(grep -v "^_INBOX\.[a-z]*\.$m2\." "$work/everything.m2")" '^_INBOX' \
	'refused: it reads answers to others by a wildcard (permissions of the leaf link)'

# --- requests of operators

# A key that belongs to no operator, used with any name.
head -c 32 /dev/urandom | base64 >"$work/random"
printf 'operator = root\nsigning-key = %s\n' "$(cat "$work/random")" >"$work/forged.conf"
while IFS='|' read -r what subject request; do
	run bus_of m2 operator request "ployz.v1.$m1.$subject" "$request"
	refused "it $what" "signature of an operator" '"error".*(sign|operator)'
done <<END
removes another machine|meshd.machine.state|{"machine":"m3","life_cycle":"removed","force":true}
renames another machine|meshd.machine.set|{"machine":"m3","name":"m9"}
asks for an operator of its own|meshd.operator.add|{"name":"evil","key":"x","namespaces":["*"],"system":true}
asks for an invite|meshd.invite|{"public_key":"$(cat "$work/random")","bus_key":"$(public_of m3)","lifetime":"10m"}
compacts the store|meshd.store.compact|{"keep":10}
deploys by another machine's leased|leased.deploy|{"deploy":"evil","manifest":{"namespace":"shop","services":{}}}
breaks a lease|leased.lease.break|{"namespace":"shop"}
raises the limits of a namespace|leased.policy.set|{"policy":{"namespace":"shop"}}
reads the output of another machine's containers|agentd.logs|{"stream":"evil","namespace":"shop"}
END
BUS_SIGN=$work/forged.conf run bus_of m2 operator request "ployz.v1.$m1.meshd.region.set" '{"name":"evil","role":"compute"}'
refused "it signs with a key of its own" 'signature of an operator' '"error".*(sign|operator)'

# An operator's request to the attacked machine, which has no store, sent to the one with the store.
start "$work/replay" leaf m2 replay "ployz.v1.$m2.meshd.store.compact" "ployz.v1.$m1.meshd.store.compact"
within 20 grep -q 'ready: accepted' "$work/replay" || bail "no subscription: $(cat "$work/replay")"
compactions() {
	grep -c 'm1 .*compacting the store' "$work/lab.log"
}
BUS_SIGN=$root_key run bus_of m1 operator request "ployz.v1.$m2.meshd.store.compact" '{"keep":10}'
ok 'it sends the signed request to another one' within 30 grep -q 'replayed: accepted' "$work/replay"
ctl status >"$work/status"
is "$(compactions)" 0 "refused: it uses an operator's request on another machine (signature of an operator)"
BUS_SIGN=$root_key run bus_of m1 operator request "ployz.v1.$m1.meshd.store.compact" '{"keep":10}' 60
ok 'which does it for the operator' within 30 eval '[ "$(compactions)" -gt 0 ]'

# --- the networks

packets() { # packets MACHINE ARGUMENT…
	packets_on=$1
	shift
	on "$packets_on" perl tests/lib/packets.pl "$@"
}
opens() {
	[ "$(packets "$@")" = open ]
}
# An address of the first machine on which no resolver listens yet.
free1=${lan1%.*}.77
on m1 ip addr add "$free1/24" dev eth0
start "$work/serve.err" packets m1 serve "$work/serve" tcp :: 8022 udp "$free1" 53 udp 127.0.0.1 8025
within 30 grep -q ready "$work/serve" || bail "no server: $(cat "$work/serve.err")"
ok 'a port of another machine is open in their own network' within 30 opens m2 connect tcp "$lan1" 8022
isnt "$(packets m2 connect tcp "$overlay1" 8022)" open 'refused: the same port through the mesh (machine)'
ok 'the store is open there' within 30 opens m2 connect tcp "$overlay1" 7422
while read -r port what; do
	ok "$what listens" within 30 opens m1 connect tcp 127.0.0.1 "$port"
	isnt "$(packets m2 connect tcp "$overlay1" "$port")" open "refused: $what of another machine, through the mesh (loopback)"
	isnt "$(packets m2 connect tcp "$lan1" "$port")" open "refused: $what of another machine, past the mesh (loopback)"
done <<'END'
4222 the bus
7423 the store's port for its administrator
END

# forged MACHINE FIELD…: whether a datagram with these fields, to the first machine's network card, arrives there.
mac_of() {
	on "$1" ip -o link show dev eth0 | sed 's/.*ether \([^ ]*\).*/\1/'
}
forged() {
	forged_text=forged-$(wc -l <"$work/serve")-$$
	packets m2 forge eth0 "from_mac=$(mac_of m2)" "to_mac=$(mac_of m1)" "text=$forged_text" "$@"
	if happens 1 grep -q "$forged_text" "$work/serve"; then echo open; else echo silent; fi
}
lan2=$(sed -n 's/^  m2  *\([0-9.]*\) .*/\1/p' "$work/lab.log")
is "$(forged "from=$lan2" "to=$free1" port=53)" open 'a question arrives'
is "$(forged "from=$lan2" to=127.0.0.1 port=8025)" silent "refused: a datagram to another machine's loopback (kernel)"
network3=$(ctl --json machine inspect m3 | sed -n 's/.*"subnet":"\([0-9.]*\)\.0\/24".*/\1/p')
like "$network3" '^10\.' 'another machine has a network for containers'
is "$(forged "from=$network3.2" "to=$free1" port=53)" silent \
	"refused: it asks a resolver as another machine's container, past the mesh (source address)"

# from MACHINE ADDRESS: whether a connection from this address of the machine reaches the store.
from() {
	on "$1" perl -MIO::Socket::IP -e 'print IO::Socket::IP->new(LocalHost => $ARGV[0], PeerHost => $ARGV[1], PeerPort => 7422,
		Timeout => 3) ? "open" : "silent"' "$2" "$overlay1"
}
is "$(from m2 "$overlay2")" open 'the machine connects from its own address in the mesh'
# The machine's own meshd would remove the address.
tell_meshd() {
	nsenter -t "$pid_m2" -p -m sh -c 'kill -"$1" "$(cat "$2")"' sh "$1" "$lab/m2/run/meshd.pid"
}
tell_meshd STOP
ok 'it gives itself the address of another machine' on m2 ip -6 addr add "$overlay3/128" dev ployz-mesh nodad
is "$(from m2 "$overlay3")" silent "refused: another machine's address in the mesh (WireGuard)"
ok 'which it had all the time' on m2 ip -6 addr del "$overlay3/128" dev ployz-mesh
tell_meshd CONT

# --- floods

start "$work/subscriptions" leaf m2 subscribe 100000 "ployz.v1.$m2.agentd."
within 60 grep -q . "$work/subscriptions"
run ctl deploy -f "$work/shop.yaml"
exits 0 "held: deploys, with 100,000 subscriptions of another machine (size of a subscription)"
diag "$(cat "$work/subscriptions"), the store has $(on m1 awk '/VmRSS/ { print $2 }' "/proc/$(cat "$lab/m1/run/store.pid" 2>/dev/null)/status") kB"
network1=$(ctl --json machine inspect m1 | sed -n 's/.*"subnet":"\([0-9.]*\)\.0\/24".*/\1/p')
answers() {
	on m1 dig +short +tries=1 +time=2 "@$network1.1" web.shop.ployz.internal A | grep -q '^10\.'
}
ok "another machine's resolver answers there" within 30 answers || diag "$(on m1 dig "@$network1.1" web.shop.ployz.internal A)"
run on m2 dig +tries=2 +time=5 "@$lan1" web.shop.ployz.internal A
refused "it asks another machine's resolver past the mesh" 'address of the client' 'status: REFUSED'
start "$work/flood" on m2 perl -MIO::Socket::IP -e '
	my $s = IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => 53, Proto => "udp");
	my $question = pack "nnnnnn C/a C/a C nn", 1, 256, 1, 0, 0, 0, "web", "shop", 0, 1, 1;
	send $s, $question, 0 while 1' "$lan1"
flood=$started
ok "held: answers of another machine's resolver during a flood (address of the client)" within 30 answers
end_pid "$flood"

# --- what such a machine can do until every participant verifies the signatures of operators

# appends SUBJECT JSON
appends() {
	[ "$(printf 'LMSG _R_.%s %d\t%s\n' "$1" "${#2}" "$2" | leaf m2 try)" = accepted ]
}
ok 'as ployz(8) says: it can append every entry of the log' within 20 appends ployz.v1.intent.operator.evil '{"name":"evil"}' ||
	diag "$(tail -n 30 "$work/lab.log")"
like "$(bus_of m2 leased request "ployz.v1.$m1.agentd.list" '{}')" '"ok"' \
	'as ployz(8) says: it can command the agentd of another machine'


# Forged records, which the other machines ignore.
record() {
	bus_of m1 operator last PLOYZ_INTENT "ployz.v1.intent.member.$1"
}
stores_of() { # the machines on which this one expects the store when it starts
	perl -MJSON::PP -e 'local $/; print join " ", map { $_->{machine} } grep { $_->{seat} } @{decode_json(<STDIN>)->{peers}}' \
		<"$lab/$1/state/meshd/peers.json"
}
allowed_of() { # allowed_of MACHINE OVERLAY: prints the allowed IPs of the peer with this address.
	on "$1" wg show ployz-mesh allowed-ips | grep -F "$2/128"
}
record1=$(record "$m1")
ok "it writes that the machine with the store has the subnet of a third one" \
	within 20 appends "ployz.v1.intent.member.$m1" "$(printf %s "$record1" | sed "s|$network1\.0/24|$network3.0/24|")"
ok 'which reports it' within 20 grep -q "^m3 .* machine $m1 has the subnet of another machine" "$work/lab.log"
like "$(allowed_of m3 "$overlay1")" "$network1\.0/24" \
	'refused: it puts a machine out of the mesh by a subnet (peers keep their subnets)'
within 20 appends "ployz.v1.intent.member.$m1" "$record1"
ok 'it writes that it has the store' within 20 appends "ployz.v1.intent.member.$m2" "$(record "$m2" | sed 's/}$/,"seat":true}/')"
like "$(record "$m2")" '"seat":true' 'which is in the log'
ok 'and another key for the machine that has it' within 20 appends "ployz.v1.intent.member.$m1" \
	"$(record "$m1" | sed "s|\"public_key\":\"[^\"]*\"|\"public_key\":\"$(cat "$work/random")\"|")"
ok 'others report it' within 20 grep -q "^m3 .* machine $m1 runs a store, so it cannot be removed and its key cannot be changed" "$work/lab.log"
ok 'it writes that its containers have the addresses of the network between the machines' \
	within 20 appends "ployz.v1.intent.member.$m2" "$(record "$m2" | sed "s|\"subnet\":\"[^\"]*\"|\"subnet\":\"${lan1%.*}.0/24\"|")"
ok 'others report that it has no claim' within 20 grep -q "^m3 .* machine $m2 uses a subnet that no machine has claimed" "$work/lab.log"
unlike "$(allowed_of m3 "$overlay2")" "${lan1%.*}\.0/24" 'refused: it takes a subnet without a claim (claims)'
within 20 appends "ployz.v1.intent.subnet.$(echo "${lan1%.*}" | tr . -)" "{\"machine\":\"$m2\"}"
ok "refused: it has the others' own network routed to it (own networks)" within 20 \
	grep -q "^m3 .*cannot route to the containers of $m2 (${lan1%.*}.0/24): their subnet overlaps" "$work/lab.log"
is "$(stores_of m3)" "$m1" 'refused: it takes the place of the store (stores are those of the admission)'
is "$(from m3 "$overlay3")" open "refused: it cuts the others off from the store (keys are those of the admission)"

# --- the compromised machine is removed

connected() { # at the store
	on m1 ss -Htn state established src "[$overlay1]:7422" dst "[$overlay2]" | grep -q .
}
ok 'it is connected to the store' within 30 connected
within 20 appends "ployz.v1.intent.member.$m2" "$(record "$m2" | sed "s/\"id\":\"$m2\"/\"id\":\"$m1\"/")"
like "$(ctl --json machine ls)" "\"id\":\"$m2\"" "refused: it hides behind another machine's id (the id is that of the subject)"
ok 'it makes its record unreadable' within 20 appends "ployz.v1.intent.member.$m2" 'no record'
run ctl machine rm --force --yes m2
exits 0 'refused: it prevents its removal in this way (removal by force needs no record)' || diag "$err"
ok 'refused: it keeps its connections to the store after its removal (connections are closed)' within 10 eval '! connected'
out=$(echo | leaf m2 sign) err=
refused 'it signs in with its old key after its removal' 'WireGuard' 'no connection'
isnt "$(packets m2 connect tcp "$lan1" 7422)" open 'refused: it connects to the store past the mesh (address of the store)'
peer_again() {
	on m2 wg set ployz-mesh peer "$(on m1 wg show ployz-mesh public-key)" endpoint "$lan1:51820" allowed-ips "$overlay1/128"
	on m2 ip -6 route replace "$overlay1" dev ployz-mesh
}
run peer_again
exits 0 'it adds the others to its own device again' || diag "$err"
is "$(from m2 "$overlay2")" silent 'refused: it returns into the mesh after its removal (WireGuard)'
is "$(from m3 "$overlay3")" open 'the others are connected'

done_testing
