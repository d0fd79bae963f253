#!/bin/sh
# test: gate, 19 s
# Tests how agentd updates the packet filter's tables when instances, heads and bridge ports change, and when another
# program removes the tables. It uses a real bus and the fake engine; network namespaces stand in for containers.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/relay-nats.sh
. tests/lib/apart.sh
apart "$0"

bus=$BUILD/tool/bus
bridge=plf0
net=10.101.7

ask() {
	run "$bus" "$bus_url" request "ployz.v1.$bus_machine.agentd.$1" "$2"
}

# head NAMESPACE FIELDS: appends a head, and sets $opened to its sequence.
head() {
	opened=$("$bus" "$bus_url" append "ployz.v1.intent.namespace.$1" \
		"{\"namespace\":\"$1\",\"writer\":\"d1\",\"epoch\":1,\"generation\":1,$2}" any)
}

# instance NAMESPACE: of its service web.
instance() {
	head "$1" '"services":[],"open":{"deploy":"d1","epoch":1,"generation":1}'
	fields="\"namespace\":\"$1\",\"epoch\":1,\"deploy\":\"d1\",\"generation\":1,\"opened\":$opened"
	ask lock "{$fields,\"holder\":\"$bus_machine\"}"
	ask start "{$fields,\"instance\":\"$(instance_id "$1")\",\"service\":{\"name\":\"web\",\"image\":\"x\",\"ready\":{\"running\":\"100ms\"}}}"
	ok "$1 has an instance" within 30 is_ready "$1"
}

# Matches agentd's names, with any separator between the parts.
instance_id() {
	printf '%s.web.0.d1' "$1"
}

fact() {
	"$bus" "$bus_url" last PLOYZ_FACTS "ployz.v1.facts.$bus_machine.$1"
}

is_ready() {
	fact "$1" | grep -q '"state":"ready"'
}

address_of() {
	fact "$1" | sed -n 's/.*"address":"\([^"]*\)".*/\1/p'
}

# container NAME ADDRESS: creates the network namespace and link that the engine would create.
container() {
	ip netns add "$1"
	# shellcheck disable=SC2046 # the bytes of the address
	ip link add "v$1" type veth peer name eth0 netns "$1" \
		address "02:42:$(printf '%02x:%02x:%02x:%02x' $(echo "$2" | tr . ' '))"
	ip link set "v$1" master "$bridge" up
	ip -n "$1" link set lo up
	ip -n "$1" link set eth0 up
	ip -n "$1" addr add "$2/24" dev eth0
	ip -n "$1" route add default via "$net.1"
}

try() {
	ip netns exec "$1" perl tests/lib/packets.pl connect tcp "$2" 80
}

agentd_start() {
	start "$work/agentd.log" agentd --bus "$bus_url" --machine "$bus_machine" --state "$work/agentd" --run "$work" \
		--config "$work/none" --credentials "$work/none" --engine "unix://$work/engine.sock" --network plt \
		--bridge "$bridge" "$@"
	agentd_pid=$started
	within 30 "$bus" "$bus_url" request "ployz.v1.$bus_machine.agentd.status" '{}'
}

has_tables() {
	nft list map bridge "$bridge" addresses && nft list map inet "$bridge" sources
}

bus_start || bail 'the two servers did not start'
streams_make || bail 'the streams were not made'
"$bus" "$bus_url" append "ployz.v1.intent.member.$bus_machine" \
	"{\"id\":\"$bus_machine\",\"name\":\"$bus_machine\",\"subnet\":\"$net.0/24\",\"life_cycle\":\"active\"}" 0 >"$work/out"
start "$work/engine.log" engine "$work/engine.sock"
ip link add "$bridge" type bridge
ip addr add "$net.1/24" dev "$bridge"
ip link set "$bridge" up
agentd_start
ok 'the tables come before the first instance' within 30 has_tables

instance shop
instance blog
shop=$(address_of shop) blog=$(address_of blog)
has_instances() {
	has_tables >"$work/tables" && grep -q "$shop : goto from-shop" "$work/tables" &&
		grep -q "$blog : goto from-blog" "$work/tables"
}
ok 'they have both instances' has_instances
container shop "$shop"
container blog "$blog"
has_links() {
	[ "$(nft list map bridge "$bridge" links | grep -o 'goto from-' | grep -c .)" -eq 2 ]
}
ok 'and the ports of the bridge as they come' within 30 has_links
start "$work/server" ip netns exec shop perl tests/lib/packets.pl serve "$work/shop.log" tcp 0.0.0.0 80
within 30 grep -q ready "$work/shop.log"

is "$(try blog "$shop")" refused "refused: tcp to another namespace's container (namespace)"
told() {
	grep -q "refused tcp port 80 to shop/web ($shop) from blog/web ($blog): the service does not permit connections" "$work/agentd.log"
}
ok 'the log names both' within 30 told
reaches() {
	[ "$(try blog "$shop")" = open ]
}
head shop '"revision":1,"services":[{"name":"web","reachable_from":["blog"]}]'
ok 'a committed head opens its service' within 30 reaches
head shop '"revision":2,"services":[{"name":"web"}]'
ok 'and closes it' within 30 sh -c '! "$@"' sh nft get element inet "$bridge" to-blog "{ $shop }"

nft flush ruleset
ok 'tables that somebody removes come back' within 30 has_instances
nft flush table inet "$bridge"
ok 'and so do their rules' within 30 sh -c 'nft list table inet "$1" | grep -q "iifname"' sh "$bridge"
kill -9 "$agentd_pid"
within 30 gone "$agentd_pid"
ok 'they stay when agentd dies' has_instances
agentd_start
ok 'and when it is back' has_instances
ip link del vblog
has_one_link() {
	[ "$(nft list map bridge "$bridge" links | grep -o 'goto from-' | grep -c .)" -eq 1 ]
}
ok 'a port that is gone is removed' within 30 has_one_link

has_bridge_mac() {
	nft list table bridge "$bridge" | grep -q "ether daddr set $1"
}
bridge_mac=$(ip -brief link show "$bridge" | awk '{ print $3 }')
kill -STOP "$agentd_pid"
ip link set "$bridge" address 02:00:00:00:00:0a
ip link set "$bridge" address 02:00:00:00:00:0b
kill -CONT "$agentd_pid"
ok "the last of two quick changes of the bridge's address applies" within 30 has_bridge_mac 02:00:00:00:00:0b
ip link set "$bridge" address "$bridge_mac"
ok 'and so does the next change' within 30 has_bridge_mac "$bridge_mac"

is_saved() {
	grep -q "$shop : goto from-shop" "$work/agentd/filter.nft"
}
ok 'the tables are saved' within 30 is_saved
end_pid "$agentd_pid"
rm "$work/agentd/filter.nft"
nft flush ruleset
agentd_start
within 30 has_instances
end_pid "$agentd_pid"
ok 'also if agentd is stopped right after a change' is_saved
nft flush ruleset
ok 'as at a boot, they are restored without a bus' agentd --restore-filter --state "$work/agentd" --config "$work/none"
ok 'with the instances' has_instances

# The subnet comes from the consumer that also reads the policies. A relay holds back the requests for that consumer.
nft flush ruleset
relay_start m1
tell m1 keep 0 'CONSUMER.CREATE.*intent.policy'
asked_again() {
	[ "$(grep -c '^kept' "$work/relay-m1.log")" -ge 2 ]
}
agentd_start --bus "$relay_url"
ok 'agentd waits for its subnet' within 30 asked_again
tell m1 go
ok 'the tables come although the subnet is known last' within 30 has_instances
end_pid "$agentd_pid"

nft flush ruleset
# The machine is already connected to the service when the tables are loaded. The service sends the next packet.
mkfifo "$work/go"
start "$work/older.log" ip netns exec shop perl -MIO::Socket::INET -e '
	$| = 1;
	my $listener = IO::Socket::INET->new(LocalAddr => "0.0.0.0", LocalPort => 81, Listen => 1) or die $!;
	print "listens\n";
	my $client = $listener->accept;
	open(my $go, "<", $ARGV[0]) or die $!;
	print $client scalar <$go>;
	close($client)' "$work/go"
within 30 grep -q listens "$work/older.log"
start "$work/heard" perl -MIO::Socket::INET -e '
	$| = 1;
	my $service = IO::Socket::INET->new(PeerAddr => $ARGV[0], PeerPort => 81) or die $!;
	print "connected\n";
	print <$service>' "$shop"
within 30 grep -q connected "$work/heard" || bail "no connection: $(cat "$work/heard")"
agentd_start --isolation open
ok 'with the open policy namespaces reach each other' within 30 nft get element inet "$bridge" to-blog "{ $shop }"
echo late >"$work/go"
ok 'a connection that is older than the tables continues' within 30 grep -q late "$work/heard"
end_pid "$agentd_pid"
agentd_start --temporary-filter
# A table that was left behind also has the instances, but no owner.
is_temporary() {
	nft list table inet "$bridge" | grep -q 'flags.* owner' && has_instances
}
ok 'a temporary filter takes the place of one that was left' within 30 is_temporary
kill -9 "$agentd_pid"
within 30 gone "$agentd_pid"
ok 'and ends with agentd' within 30 sh -c '! nft list table inet "$1"' sh "$bridge"

# Without the right to change the packet filter.
start "$work/agentd.log" setpriv --bounding-set -net_admin --inh-caps -net_admin agentd --bus "$bus_url" \
	--machine "$bus_machine" --state "$work/agentd" --run "$work" --config "$work/none" --credentials "$work/none" \
	--engine "unix://$work/engine.sock" --network plt --bridge "$bridge"
needs() {
	grep -q 'give agentd CAP_NET_ADMIN' "$work/agentd.log"
}
ok 'agentd says that it needs CAP_NET_ADMIN' within 30 needs

done_testing
