#!/bin/sh
# test: long, 38 s
# Machines join a cluster with a token. Each is a network namespace with its own /run, wireguard-go, nats-server and
# meshd; a bridge connects them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/meshd.sh
. tests/lib/second.sh
. tests/lib/join.sh

first_begin
overlay1=$(ip -6 -o addr show dev "$device" scope global | awk '{ sub("/.*", "", $4); print $4 }')

# --- the second one joins
machine_new 2
token=$(invite)
like "$token" '^ployz-1[A-Za-z0-9_-]*$' 'a token'
began=$(now_ms)
join 2 "$token" --name web
took=$(($(now_ms) - began))
exits 0 'join' || diag "$err"
like "$out" '^machine web: joined cluster production, containers in 10\.101\.[0-9]*\.0/24$' 'prints name, cluster and subnet'
is "$err" '' 'and nothing else'
is "$(tail -n 1 "$work/2/ployz.conf")" 'wireguard = auto' 'its configuration has a mesh now'
diag "after $took ms"
is "$(left 2 | grep -v "^$work/2/\(etc\|lib\)")" '' 'nothing temporary is left'
is "$(member 2 life_cycle)" joining 'its record says that it joins'
secret=$(guest read "$token" | sed -n 's/^secret //p')
is "$(grep -rlF -e "$secret" -e "$token" "$work")" '' 'the secret of the token is in no file'
machine_start 2
ok 'it starts' within 30 machine_says 2 ': ready' || diag "$(tail -n 20 "$work/2/meshd.log" "$work/2/nats.log")"
ok 'and is active' within 30 is_active 2
# meshd logs the id of a machine that answers before its name is known.
ok 'it reaches the first machine over the mesh' within 30 machine_says 2 "machine (web-01|$machine) is reachable"
ok 'and the first one reaches it' within 30 says "machine (web|$(id_of 2)) is reachable"
like "$(BUS_SIGN=$credentials/operator.conf at 2 bus nats://127.0.0.1:10422 \
	"operator:$(sed -n 's/^password = //p' "$work/2/etc/credentials/operator.conf")" \
	last PLOYZ_INTENT "ployz.v1.intent.member.$machine")" '"name":"web-01"' 'its users read the store'
test ! -e "$work/2/run/store/store.conf"
is $? 0 'it has no store itself'
join 2 "$token"
exits 6 'it joins once'
like "$err" 'cannot join a cluster: this machine belongs to cluster production; ' 'and says where it belongs'

# --- two join at once; both tokens are from the first machine, which has the store
machine_new 3
machine_new 4
for i in 3 4; do
	invite >"$work/token.$i"
	joining $i "$(cat "$work/token.$i")" --name web >"$work/joined.$i" 2>&1 &
	eval "joining_$i=$!"
done
wait "$joining_3"
is $? 0 'two machines join at once' || diag "$(cat "$work/joined.3")"
wait "$joining_4"
is $? 0 'both are admitted' || diag "$(cat "$work/joined.4")"
is "$(cat "$work"/joined.[34] | sed -n 's/^machine \(.*\): joined.*/\1/p' | sort | xargs)" 'web-2 web-3' 'each gets a free name'
is "$(for i in 2 3 4; do member $i subnet; done | sort -u | wc -l)" 3 'and a subnet of its own'
machine_start 3
machine_start 4
for i in 3 4; do
	ok "machine $i is active" within 30 is_active $i
	ok 'and reaches the second one, which has no store' within 20 machine_says $i "machine (web|$(id_of 2)) is reachable"
done

# --- a token that another machine has used
machine_new 5
join 5 "$(cat "$work/token.3")"
exits 6 'a stolen token that was used'
like "$err" '^meshd: .*: another machine has used the invite; create another token with .ployzctl machine invite' 'is refused with the reason'
is "$(left 5)" '' 'and leaves nothing'

# --- what a guest can reach, with its keys in a device that the test creates
token=$(invite)
guest read "$token" >"$work/token.read"
field() {
	sed -n "s/^$1 //p" "$work/token.read"
}
start "$work/5/wireguard.log" nsenter -t "$pid_5" -n -m wireguard-go -f guest
guest_pid=$started
within 30 wireguard_answers guest at 5
field secret >"$work/5/secret"
at 5 wg set guest private-key "$work/5/secret" peer "$(field key)" endpoint 10.9.0.1:51820 allowed-ips ::/0 persistent-keepalive 25
at 5 ip -6 addr add "$(guest address "$(wg pubkey <"$work/5/secret")")/128" dev guest
at 5 ip link set guest up
at 5 ip -6 route add fd00::/8 dev guest
reaches_port() { # reaches_port ADDRESS PORT
	at 5 perl -MIO::Socket::IP -e 'exit !IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => $ARGV[1], Timeout => 1)' "$1" "$2"
}
listener() { # listener COMMAND…: starts a server on port 8080 of every address, with COMMAND as a prefix.
	start "$work/listener" "$@" perl -MIO::Socket::IP -e '
		my $server = IO::Socket::IP->new(LocalHost => "::", LocalPort => 8080, Listen => 9) or die;
		$| = 1;
		print "ready\n";
		1 while $server->accept' "$1"
	within 30 grep -q ready "$work/listener"
}
listener env
ok 'a guest reaches the port of the store' within 30 reaches_port "$overlay1" 7422
ok 'a member reaches another port of the machine' at 2 perl -MIO::Socket::IP -e \
	'exit !IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => 8080, Timeout => 5)' "$overlay1"
run reaches_port "$overlay1" 8080
exits 1 'a guest does not'
run reaches_port "$overlay1" 22
exits 1 'nor port 22, where nobody listens'
listener nsenter -t "$pid_2" -n -m
run reaches_port "$(overlay_of 2)" 8080
exits 1 'nor another machine'
run reaches_port "$(overlay_of 2)" 7422
exits 1 'not even there the port of a store'

# --- the guest's permissions in the store
cat >"$work/5/nats.conf" <<END
server_name: "$(field invite)"
listen: "127.0.0.1:10999"
accounts { PLOYZ { users: [ { user: "meshd", password: "guest" } ] } }
leafnodes { reconnect: "100ms", remotes: [ { account: PLOYZ, nkey: "$(guest seed "$(field secret)")", url: "nats-leaf://[$overlay1]:7422" } ] }
END
start "$work/5/nats.log" nsenter -t "$pid_5" -n -m nats-server -c "$work/5/nats.conf"
may() { # may SUBJECT: whether a request is answered.
	at 5 bus nats://127.0.0.1:10999 meshd:guest request "$1" '{}' 2
}
ok 'a guest may ask to be admitted' within 30 may "ployz.v1.$machine.meshd.admit"
for subject in "ployz.v1.$machine.meshd.status" "ployz.v1.$(id_of 2).meshd.admit" "ployz.v1.all.meshd.status" \
	"ployz.v1.$machine.agentd.list" "ployz.v1.$machine.leased.lease.list" '$SRV.PING' \
	'$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' '$JS.ployz.API.STREAM.MSG.GET.PLOYZ_INTENT' \
	'$JS.ployz.API.STREAM.NAMES' '$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT' '$JS.API.INFO' \
	"ployz.v1.facts.$machine" "ployz.v1.intent.member.$machine"; do
	run may "$subject"
	isnt "$code" 0 "and not send $subject"
done
end_pid "$guest_pid"

# --- over a slow link that loses packets, with a wrong clock
start "$work/relay" perl tests/lib/relay-udp.pl 10.9.0.1:5000 10.9.0.1:51820 150 5
within 30 grep -q ready "$work/relay" || bail "no relay: $(cat "$work/relay")"
machine_new 6
at 6 nft -f - <<'END' || bail 'no packet filter'
table ip slow {
	chain output {
		type nat hook output priority -100
		ip daddr 10.9.0.1 udp dport 51820 dnat to 10.9.0.1:5000
	}
}
END
library=$(find /usr/lib -name libfaketimeMT.so.1 | head -n 1)
[ -n "$library" ] || bail 'libfaketime is not installed: tests/setup/packages check'
${CC:-cc} -D_GNU_SOURCE -shared -fPIC -O2 -o "$work/before-faketime.so" tests/lib/before-faketime.c || bail 'cc builds nothing'
token=$(invite)
began=$(now_ms)
export LD_PRELOAD="$work/before-faketime.so:$library" FAKETIME=-1d DONT_FAKE_MONOTONIC=1 FAKETIME_DONT_FAKE_MONOTONIC=1
like "$(at 6 date -u +%F)" "^$(env -u LD_PRELOAD date -u -d yesterday +%F)\$" 'a clock is a day late'
join 6 "$token"
took=$(($(now_ms) - began))
exits 0 'its machine joins, with 150 ms of delay and 5 % of loss' || diag "$err"
diag "after $took ms"
machine_start 6
unset LD_PRELOAD FAKETIME
ok 'and is active' within 60 is_active 6 || diag "$(cat "$work/6/meshd.log")"

# --- the operator of a new machine
first() {
	ployzctl --context "$work/operator.conf" "$@"
}
scopes_of() { # scopes_of N
	first --json operator ls | sed -n "s/^{\"name\":\"$(id_of "$1")\",\"key\":\"[0-9a-f]*\",\(.*\),\"operator\".*/\1/p"
}
has_arrived() {
	is_active "$1" && as operator request "ployz.v1.$machine.meshd.status" '{}' | grep -F '"arriving":[]'
}
arrives() { # arrives N TOKEN
	join "$1" "$2"
	exits 0 "machine $1 joins" || diag "$err"
	machine_start "$1"
	ok 'and arrives' within 60 has_arrived "$1"
}
is "$(scopes_of 2)" '"namespaces":["*"],"system":true,"cluster":true' "a machine gets the inviter's scopes"
machine_new 7
arrives 7 "$(first machine invite --keep-store --no-operator --region far --zone b 2>"$work/invite.err")"
like "$(first machine ls)" ' far  *b ' 'a token gives its region and its zone'
is "$(scopes_of 7)" '' 'with --no-operator it gets none'
cluster=$(sed -n 's/.*"cluster":"\([^"]*\)".*/\1/p' "$work/7/lib/meshd/store.json")
run at 7 meshd --config "$work/7/ployz.conf" --prepare --init "$cluster"
exits 0 'init is repeated on that machine'
ok 'and does not prepare a first operator' test ! -e "$work/7/lib/meshd/operator.json"
first operator add carol --cluster --namespaces shop --file "$work/carol.conf" >"$work/added"
machine_new 8
mkdir -p "$work/8/etc/credentials"
cp "$credentials/operator.conf" "$work/8/etc/credentials"
arrives 8 "$(ployzctl --context "$work/carol.conf" machine invite --keep-store 2>"$work/invite.err")"
is "$(scopes_of 8)" '"namespaces":["shop"],"cluster":true' \
	"it gets no more than the inviter's scopes, and a new key in place of one that it had before"
like "$(first operator rm carol 2>&1)" 'carol has added machine .*machine rm' "the inviter's removal names the machine"
done_testing
