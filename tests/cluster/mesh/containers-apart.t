#!/bin/sh
# test: long, 25 s; needs: clients
# Tests containers on two machines whose engines write their own firewall rules. They reach each other through the mesh
# with their own addresses, and only where the isolation permits it.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/pair.sh

# An earlier agentd without a mesh has left a network whose MTU is too large.
earlier_network() {
	engine_of 2
	if [ "${PAIR_ENGINE-}" = podman ]; then
		engine_api POST /v4.0.0/libpod/networks/create -H 'Content-Type: application/json' -d '{"name":"ployz",
			"driver":"bridge","network_interface":"ployz0","subnets":[{"subnet":"10.101.2.0/24",
			"gateway":"10.101.2.1"}],"labels":{"ployz.machine":"m2"}}' >"$work/answer"
		return
	fi
	engine_api POST /networks/create -H 'Content-Type: application/json' -d '{"Name":"ployz","Driver":"bridge",
		"IPAM":{"Config":[{"Subnet":"10.101.2.0/24","Gateway":"10.101.2.1"}]},"Labels":{"ployz.machine":"m2"},
		"Options":{"com.docker.network.bridge.name":"ployz0"}}' >"$work/answer"
}
pair_begin
# Settings of some distributions: strict reverse path filtering, and a firewall that sees bridged packets.
on 2 sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.default.rp_filter=1
on 2 sysctl -qw net.bridge.bridge-nf-call-iptables=1 2>/dev/null
earlier_network || bail "no network: $(cat "$work/answer")"
agentd_begin 1
agentd_begin 2
ok 'an unused network with another MTU is replaced' grep -q 'network ployz, which had mtu 1500 instead of 1420' \
	"$work/2/agentd.log"

diag "$(sed -n 's/.*\(container engine .*\) reachable at .*/\1/p' "$work/1/agentd.log")"

container 1 shop web
container 2 shop db
container 2 blog web
container 1 open api '["blog"]'
mesh_follow
web=$(address_of 1 shop web) db=$(address_of 2 shop db) blog=$(address_of 2 blog web) api=$(address_of 1 open api)

packets() {
	perl tests/lib/packets.pl "$@"
}
# listen NAME COMMAND…: starts servers that return the client's address, and log what they receive to $work/NAME.
listen() {
	listen_log=$work/$1
	shift
	start "$work/listen.err" "$@" perl tests/lib/packets.pl serve "$listen_log" tcp 0.0.0.0 90 udp 0.0.0.0 91 tcp 0.0.0.0 53
	within 30 grep -q ready "$listen_log" || bail "no server: $(cat "$work/listen.err")"
}
# try N NAMESPACE SERVICE ADDRESS PORT: connects from this container.
try() {
	in_container "$1" "$2" "$3" perl tests/lib/packets.pl connect tcp "$4" "$5"
}
opens() {
	[ "$(try "$@")" = open ]
}
listen web in_container 1 shop web
listen db in_container 2 shop db
listen machine on 1

# --- one namespace on two machines

ok 'a container reaches one of its namespace on the other machine' within 30 opens 1 shop web "$db" 8080
ok 'and the other way round' within 30 opens 2 shop db "$web" 8080
is "$(in_container 1 shop web perl tests/lib/packets.pl seen "$db" 90)" "$web" 'with its own address'
is "$(in_container 2 shop db perl tests/lib/packets.pl seen "$web" 90)" "$db" 'and the other way round'
for way in "1 web $db" "2 db $web"; do
	set -- $way
	is "$(in_container "$1" shop "$2" perl tests/lib/packets.pl ping "$3" 1400)" answer \
		"1,400 bytes pass in one piece from machine $1"
done
is "$(in_container 1 shop web perl tests/lib/packets.pl ping "$db" 1421)" large 'more than the mesh takes is refused at once'
is "$(on 2 perl tests/lib/packets.pl seen "$web" 90)" 10.101.2.1 \
	"a machine reaches the other one's containers with the address of its bridge"
is "$(in_container 2 shop db perl tests/lib/packets.pl seen 10.9.0.1 90)" 10.9.0.2 \
	'outside of the mesh a container has the address of its machine'

# --- isolation

is "$(try 2 blog web "$web" 8080)" refused "refused: another namespace's container on the other machine (namespace)"
told() {
	grep -q "refused tcp port 8080 to shop/web ($web) from blog/web ($blog)" "$work/1/agentd.log"
}
ok 'the log says who tried what' within 30 told
is "$(try 1 open api "$blog" 8080)" refused 'and the other way round'
ok 'reachable_from opens a service to a namespace on another machine' within 30 opens 2 blog web "$api" 8080
is "$(try 2 blog web 10.101.1.1 90)" refused "refused: a port of the other machine (machine)"
is "$(try 2 blog web 10.101.1.1 53)" open 'its resolver is reachable'

# forged COMMAND…: whether a datagram to shop/web with a forged source arrives.
forged() {
	forged_text=forged-$(wc -l <"$work/web")-$$
	"$@" "to=$web" port=91 "text=$forged_text"
	if happens 1 grep -q "$forged_text" "$work/web"; then echo open; else echo silent; fi
}
mac_of() {
	on "$1" ip -o link show dev "$2" 2>/dev/null | sed 's/.*ether \([^ ]*\).*/\1/'
}
is "$(forged on 2 perl tests/lib/packets.pl forge - "from=$db")" open "a container's packet arrives"
is "$(forged on 2 perl tests/lib/packets.pl forge - "from=$api")" silent \
	"refused: an address of this machine's containers, through the mesh (WireGuard)"
is "$(forged on 2 perl tests/lib/packets.pl forge - from=10.101.3.2)" silent \
	"refused: an address of a third machine's containers, through the mesh (WireGuard)"
is "$(forged on 2 perl tests/lib/packets.pl forge eth0 "from=$db" "from_mac=$(mac_of 2 eth0)" "to_mac=$(mac_of 1 eth0)")" \
	silent "refused: a container's address, past the mesh (source address)"
is "$(forged in_container 2 blog web perl tests/lib/packets.pl forge eth0 "from=$db" "to_mac=$(mac_of 2 ployz0)" \
	"from_mac=$(in_container 2 blog web ip -o link show dev eth0 | sed 's/.*ether \([^ ]*\).*/\1/')")" \
	silent "refused: another container's address, on its own machine (source address)"

# --- other programs change the firewall

ours() {
	on 1 iptables -S | grep 'ployz: '
}
has_both() {
	[ "$(ours | wc -l)" -eq 2 ]
}
on 1 iptables -P FORWARD DROP
ok 'a firewall that drops what it does not know gets two rules' within 30 has_both
chain=$(ours | head -n 1 | cut -d ' ' -f 2)
handles() {
	on 1 nft -a list chain ip filter "$chain" 2>/dev/null | sed -n 's/.*"ployz: .* handle //p' | sort -n | xargs
}
before=$(handles)
on 1 nft delete rule ip filter "$chain" handle "${before%% *}"
made_again() {
	has_both && [ "$(handles)" != "$before" ]
}
ok 'one that another program removes is made again' within 30 made_again
ok 'and they suffice' opens 2 shop db "$web" 8080
done_testing
