#!/bin/sh
# test: gate, 45 s; needs: c-tests
# Tests the packet filter's tables in the kernel. Each attempt of a container against the machine or another namespace
# is made twice: without the tables, where it must succeed, and with them. Network namespaces stand in for containers.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
apart "$0"

bridge=plf0
net=10.101.1
packets() {
	perl tests/lib/packets.pl "$@"
}

# container NAME NUMBER: with the address and the link that an engine would give it.
container() {
	ip netns add "$1"
	ip link add "v$1" type veth peer name eth0 netns "$1" address "$(mac "$2")"
	ip link set "v$1" master "$bridge" up
	ip -n "$1" link set lo up
	ip -n "$1" link set eth0 up
	ip -n "$1" addr add "$net.$2/24" dev eth0 broadcast +
	ip -n "$1" route add default via "$net.1"
}

mac() {
	printf '02:42:0a:65:01:%02x' "$1"
}

in_container() {
	in_name=$1
	shift
	ip netns exec "$in_name" "$@"
}

serve() {
	serve_log=$work/$1.log serve_in=$2
	shift 2
	start "$work/serve.err" $serve_in perl tests/lib/packets.pl serve "$serve_log" "$@"
	within 30 grep -q ready "$serve_log" || bail "no server: $(cat "$work/serve.err")"
}

try() {
	in_container "$1" perl tests/lib/packets.pl connect "$2" "$3" "$4"
}

# The machine, with another one in its network (lan), and five containers.
ip link add "$bridge" type bridge || skip_all 'the kernel has no bridges'
ip addr add "$net.1/24" dev "$bridge"
ip link set "$bridge" up
sysctl -qw net.ipv4.ip_forward=1 "net.ipv4.conf.$bridge.route_localnet=1" net.ipv6.conf.all.disable_ipv6=0
ip netns add lan
ip link add lan0 type veth peer name eth0 netns lan
ip addr add 192.0.2.1/24 dev lan0
ip link set lan0 up
ip -n lan link set lo up
ip -n lan link set eth0 up
ip -n lan addr add 192.0.2.9/24 dev eth0
ip -n lan route add default via 192.0.2.1
# A cloud provider's instance metadata service.
ip -n lan addr add 169.254.169.254/32 dev lo
ip route add 169.254.169.254 via 192.0.2.9
container web 2
container db 3
container blog 4
container api 5
for name in web db blog api; do
	serve "$name" "ip netns exec $name" tcp :: 80 udp 0.0.0.0 90 udp :: 91
done
serve lan 'ip netns exec lan' tcp 0.0.0.0 80
serve machine '' tcp :: 4222 tcp :: 2375 tcp 0.0.0.0 80 tcp "$net.1" 53 udp "$net.1" 53 udp 127.0.0.1 90 tcp 0.0.0.0 8080 tcp 0.0.0.0 8081
# An IPv6 address is usable only after duplicate address detection.
ipv6_ready() {
	! ip -6 addr show tentative | grep -q . || return 1
	for ready_name in web db blog api; do
		! ip -n "$ready_name" -6 addr show tentative | grep -q . || return 1
	done
}
within 30 ipv6_ready || bail 'IPv6 addresses stay tentative'
link_local=$(ip -6 -o addr show dev "$bridge" scope link | sed -n 's/.*inet6 \([^/]*\).*/\1/p')
db_link_local=$(ip -n db -6 -o addr show dev eth0 scope link | sed -n 's/.*inet6 \([^/]*\).*/\1/p')
bridge_mac=$(ip -o link show dev "$bridge" | sed 's/.*ether \([^ ]*\).*/\1/')

# forged SERVER FROM-CONTAINER FIELDS…: whether the datagram has arrived.
forged() {
	forged_log=$work/$1.log forged_in=$2
	shift 2
	forged_text=forged-$(wc -l <"$forged_log")-$$
	in_container "$forged_in" perl tests/lib/packets.pl forge eth0 "text=$forged_text" "$@"
	if happens 1 grep -q "$forged_text" "$forged_log"; then echo open; else echo silent; fi
}

arp_forged() {
	in_container db sysctl -qw net.ipv4.neigh.eth0.locktime=0
	in_container db ip neigh replace "$net.2" lladdr "$(mac 2)" dev eth0 nud reachable
	in_container blog perl tests/lib/packets.pl forge eth0 arp=1 "from_mac=$(mac 4)" "to_mac=$(mac 3)" "from=$net.2" "to=$net.3"
	if happens 1 arp_believed; then echo open; else echo silent; fi
}

arp_believed() {
	ip -n db neigh show "$net.2" | grep -q "$(mac 4)"
}

# attempts CALLBACK: calls the callback with each attempt's description, the protection that must stop it, and its
# command.
attempts() {
	"$1" "tcp to another namespace's container" namespace try blog tcp "$net.2" 80
	"$1" "udp to another namespace's container" namespace try blog udp "$net.2" 90
	"$1" "tcp to a service that is reachable from others only" namespace try web tcp "$net.5" 80
	"$1" 'the bus, at the address of the bridge' machine try blog tcp "$net.1" 4222
	"$1" "the engine's port, at the machine's address in its network" machine try blog tcp 192.0.2.1 2375
	"$1" "the machine's credentials, from the cloud provider's metadata service" machine try blog tcp 169.254.169.254 80
	"$1" "the bus, at the bridge's IPv6 address" ipv6 try blog tcp "$link_local%eth0" 4222
	"$1" "another container's IPv6 address" ipv6 try blog tcp "$db_link_local%eth0" 80
	"$1" "another namespace's published port" machine try blog tcp 192.0.2.1 8080
	"$1" "the machine's loopback, by a forged packet" loopback forged machine blog "from_mac=$(mac 4)" \
		"to_mac=$bridge_mac" "from=$net.4" to=127.0.0.1 port=90
	"$1" "another container's IP address as the source" 'source address' forged db blog "from_mac=$(mac 4)" \
		"to_mac=$(mac 3)" "from=$net.2" "to=$net.3" port=90
	"$1" "another container's IP and MAC address as the source" 'source address' forged db blog "from_mac=$(mac 2)" \
		"to_mac=$(mac 3)" "from=$net.2" "to=$net.3" port=90
	"$1" "the machine's address as the source" 'source address' forged db blog "from_mac=$(mac 4)" \
		"to_mac=$(mac 3)" "from=$net.1" "to=$net.3" port=90
	"$1" 'a source address of another network' 'source address' forged db blog "from_mac=$(mac 4)" \
		"to_mac=$(mac 3)" from=192.0.2.9 "to=$net.3" port=90
	"$1" 'a datagram to all containers' namespace forged db blog "from_mac=$(mac 4)" "from=$net.4" "to=$net.255" port=90
	"$1" "an ARP reply for another container's address" 'source address' arp_forged
}

succeeds() {
	succeeds_name="succeeds without the filter: $1"
	shift 2
	is "$("$@")" open "$succeeds_name"
}

refused() {
	refused_name="refused: $1 ($2)"
	shift 2
	isnt "$("$@")" open "$refused_name"
}

attempts succeeds

index_of() {
	ip -o link show dev "$1" | cut -d : -f 1
}
"$BUILD/tests/unit/agentd/filter" rules "$bridge" "$net.1" "$bridge_mac" "shop/web/$net.2/$(index_of vweb)" \
	"shop/db/$net.3/$(index_of vdb)" "blog/web/$net.4/$(index_of vblog)" "open/api/$net.5/$(index_of vapi)" \
	open/api+blog shop/web:8080 open/api:8081/192.0.2.1 >"$work/rules"
ok 'the kernel takes the tables' nft -f "$work/rules"
ok 'and once more, in their own place' nft -f "$work/rules"
# Flushes the entries that were learned from forged packets.
for name in web db blog api; do
	ip -n "$name" neigh flush all
done
ip neigh flush all

attempts refused

is "$(try blog tcp "$net.2" 80)" refused 'a refused connection is told so at once'
is "$(try blog udp "$net.2" 90)" refused 'so is a datagram'

# Docker and other programs may pass bridged packets through the machine's own filter too.
for also in 0 1; do
	sysctl -qw "net.bridge.bridge-nf-call-iptables=$also" 2>/dev/null
	how="(bridge-nf-call-iptables $also)"
	is "$(try web tcp "$net.3" 80)" open "containers of one namespace connect to each other $how"
	is "$(try web udp "$net.3" 90)" open "by udp too $how"
	is "$(try blog tcp "$net.2" 80)" refused "those of two do not $how"
	is "$(try blog tcp "$net.5" 80)" open "reachable_from opens a service $how"
	is "$(try blog udp "$net.5" 90)" open "by udp too $how"
	is "$(try api tcp "$net.4" 80)" refused "in one direction $how"
done
is "$(try blog tcp 192.0.2.1 8081)" open 'and its published port'
is "$(try web tcp 192.0.2.1 8080)" open "a service's published port is reachable from its own namespace"
is "$(try blog tcp "$net.1" 53)$(try blog udp "$net.1" 53)" openopen 'containers reach the resolver'
is "$(try blog tcp 192.0.2.1 80)" open 'and the gateway'
is "$(try blog tcp 192.0.2.9 80)" open 'and other machines'
is "$(packets connect tcp "$net.2" 80)" open 'the machine reaches every container'
is "$(try lan tcp "$net.2" 80)" open 'so does what comes from outside: published ports lead there'
is "$(packets connect tcp 127.0.0.1 4222)" open "the machine's own connections are not filtered"

# A packet that is inside the old tables when they are replaced finds their verdict maps empty.
start "$work/connects.err" ip netns exec api "$BUILD/tool/connects" serve "$net.5:7000"
within 30 in_container blog "$BUILD/tool/connects" 1 "$net.5:7000" || bail "no server: $(cat "$work/connects.err")"
replace_often() {
	for _ in $(seq 300); do
		nft -f "$work/rules"
	done
	: >"$work/replaced"
}
connect_meanwhile() {
	until [ -e "$work/replaced" ]; do
		in_container blog "$BUILD/tool/connects" 500 "$net.5:7000" >/dev/null || return 1
	done
}
in_container blog perl tests/lib/packets.pl ask "$net.1" 53 "$work/replaced" &
asker=$!
replace_often &
ok 'no permitted connection is refused while the tables are replaced' connect_meanwhile
wait $!
wait $asker
is $? 0 'and no query to the resolver is lost'

# A container that the engine has restarted while agentd was down has a link that no rule names.
sed -E "s/\{ $(index_of vweb)( \.|,)/{ 999999\1/" "$work/rules" | nft -f -
is "$(try db tcp "$net.2" 80)" open 'a container with a new link works before agentd knows it'

"$BUILD/tests/unit/agentd/filter" rules "$bridge" "$net.1" "$bridge_mac" "shop/web/$net.2/$(index_of vweb)" \
	"shop/db/$net.3/$(index_of vdb)" "blog/web/$net.4/$(index_of vblog)" -- 1000 >"$work/rules"
ok 'the kernel takes the tables of 1,000 namespaces' nft -f "$work/rules"
is "$(try db tcp "$net.2" 80)" open 'containers of one namespace still connect'
is "$(try blog tcp "$net.2" 80)" open 'another namespace reaches the service that admits all'
is "$(try blog tcp "$net.3" 80)" refused 'and no other service'

done_testing
