#!/bin/sh
# test: gate, 6 s; needs: c-tests
# Tests the tables that are loaded at a boot, in the kernel: packets that come too early get no error, so that their
# sender repeats them. Network namespaces stand in for a container, another machine's containers and the local network.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
apart "$0"

join() { # join NAMESPACE LINK ADDRESS GATEWAY MAC
	ip netns add "$1"
	ip link add "$2" type veth peer name eth0 netns "$1" address "$5"
	ip link set "$2" up
	ip -n "$1" link set eth0 up
	ip -n "$1" link set lo up
	ip -n "$1" addr add "$3/24" dev eth0
	ip -n "$1" route add default via "$4"
	start "$work/$1.err" ip netns exec "$1" perl tests/lib/packets.pl serve "$work/$1.log" tcp 0.0.0.0 80
	within 30 grep -q ready "$work/$1.log" || bail "no server: $(cat "$work/$1.err")"
}

try() { # try NAMESPACE tcp|udp ADDRESS PORT
	try_in=$1
	shift
	ip netns exec "$try_in" perl tests/lib/packets.pl connect "$@"
}

load_tables() { # load_tables CONTAINER…
	"$BUILD/tests/unit/agentd/filter" rules plf0 10.101.1.1 boot shop/web/10.101.1.2 "$@" | nft -f - ||
		bail 'cannot load the tables'
}

ip link add plf0 type bridge || skip_all 'the kernel has no bridges'
ip addr add 10.101.1.1/24 dev plf0
ip link set plf0 up
sysctl -qw net.ipv4.ip_forward=1 net.ipv4.icmp_ratelimit=0
join web vweb 10.101.1.2 10.101.1.1 02:42:0a:65:01:02
ip link set vweb master plf0
join lan lan0 192.0.2.9 192.0.2.1 02:00:00:00:00:01
ip addr add 192.0.2.1/24 dev lan0
join remote mesh0 10.101.2.2 10.101.2.1 02:00:00:00:00:02
ip route add default via 192.0.2.9
# A router of the local network that answers for any address.
ip -n lan addr add 10.101.2.2/32 dev lo

is "$(try web udp 10.101.1.1 53)" refused 'without the tables, a query fails until the resolver listens'
is "$(try web tcp 10.101.2.2 81)" refused 'and a connection to another machine takes the default route'
load_tables
is "$(try web udp 10.101.1.1 53)" silent 'with them, the query gets no error'
is "$(try web tcp 10.101.2.2 81)" silent 'nor does the connection'
is "$(try web tcp 192.0.2.9 80)" open 'other networks are reachable'

ip addr add 10.101.2.1/24 dev mesh0
is "$(try web tcp 10.101.2.2 80)" open 'the other machine is reachable once the mesh has its route'
is "$(try remote tcp 10.101.1.2 80)" silent 'a container that has started since the tables were saved gets no error'
load_tables shop/db/@10.101.2.2
is "$(try remote tcp 10.101.1.2 80)" open 'one that they know connects'
done_testing
