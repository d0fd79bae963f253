#!/bin/sh
# test: long, 27 s; needs: clients
# Tests the isolation of two namespaces with real containers, under an engine that writes its own firewall rules: which
# connections succeed, and how the others are logged. tests/program/agentd/firewall.t has the complete list of attempts.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

ENGINE_IPTABLES=true
cluster_with_images

# manifest NAMESPACE FIELDS HOST-PORT
manifest() {
	cat <<-END
	namespace: $1
	services:
	  web:
	    image: $image:v1
	    command: [/bin/testsvc, --name, $1, --port, "8080"]
	    ports: {http: {port: 8080}}
	    publish: [{port: http, host_port: $3, address: 0.0.0.0}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	  other:
	    image: $image:v1
	    hostname: api.$1.example
	    command: [/bin/testsvc, --name, $1, --port, "8080"]
	    ports: {http: {port: 8080}}
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	$2
	END
}

# field_of CONTAINER NAME: prints a field of the engine's inspection.
field_of() {
	engine_api GET "/containers/$1/json" | grep -o "\"$2\":\"\{0,1\}[^\",}]*" | sed 's/.*://; s/"//' | grep . | head -n 1
}

address_of() {
	engine_api GET "/containers/$(containers "$1" "$2")/json" | grep -o '"IPAddress":"10[^"]*' | head -n 1 | cut -d '"' -f 4
}

# from NAMESPACE PROTOCOL ADDRESS PORT: connects from the namespace's service `other`.
from() {
	from_pid=$(field_of "$(containers "$1" other)" Pid)
	shift
	nsenter --net="/proc/$from_pid/ns/net" perl tests/lib/packets.pl connect "$@"
}

network_is_there() {
	engine_api GET "/networks/$bridge"
}
within 30 network_is_there || bail 'the containers have no network'
manifest shop '' 18081 >"$work/shop.yaml"
manifest blog '' 18082 >"$work/blog.yaml"
for ns in shop blog; do
	run ctl deploy -f "$work/$ns.yaml"
	exits 0 "$ns is deployed"
done
shop=$(address_of shop web) blog=$(address_of blog web)
pid=$(field_of "$(containers shop web)" Pid)
like "$(nsenter --net="/proc/$pid/ns/net" ip link show)" \
	"ether 02:42:$(printf '%02x:%02x:%02x:%02x' $(echo "$shop" | tr . ' '))" "a container's MAC address is that of its address"
links_are_known() {
	[ "$(nft list map bridge "$bridge" links | grep -o 'goto from-' | grep -c .)" -eq 4 ]
}
ok 'each port of the bridge takes only its container' within 30 links_are_known

# names PID NAME: the addresses that a process of this container gets for a name.
names() {
	nsenter --net="/proc/$1/ns/net" --mount="/proc/$1/ns/mnt" /bin/nslookup "$2" 2>&1 | grep -o '10\.101\.[0-9.]*[0-9]$'
}
like "$(names "$pid" web)" "$shop" 'a container resolves a service of its namespace'
is "$(names "$pid" api.blog.example | grep -F "$(address_of blog other)")" '' \
	"refused: a name that another namespace's container has given itself (the machine's resolver)"

is "$(from shop tcp "$shop" 8080)" open 'a service reaches another one of its namespace'
is "$(from blog tcp "$shop" 8080)" refused "refused: tcp to another namespace's container (namespace)"
told() {
	grep -q "refused tcp port 8080 to shop/web ($shop) from blog/other" "$work/dev.log"
}
ok 'the log says who tried what' within 30 told
is "$(from blog tcp "10.101.$cluster_number.1" 18081)" refused "refused: another namespace's published port (machine)"
is "$(from shop tcp "10.101.$cluster_number.1" 18081)" open 'the own one is reachable'
is "$(from blog tcp "10.101.$cluster_number.1" 53)" open 'the resolver is reachable'
start "$work/listener" perl tests/lib/packets.pl serve "$work/listener.log" tcp :: 2375
within 30 grep -q ready "$work/listener.log"
is "$(from blog tcp "10.101.$cluster_number.1" 2375)" refused "refused: the engine's port, at the address of the bridge (machine)"

before=$(containers shop)
manifest shop 'reachable_from: [blog]' 18081 >"$work/shop.yaml"
run ctl deploy -f "$work/shop.yaml"
exits 0 'reachable_from is deployed'
is "$(containers shop)" "$before" 'without new containers'
blog_reaches_shop() {
	[ "$(from blog tcp "$shop" 8080)" = open ]
}
ok 'it opens the services to that namespace' within 30 blog_reaches_shop
is "$(from shop tcp "$blog" 8080)" refused 'in one direction'

# A container that is restarted by the engine gets a new bridge port.
engine_api POST "/containers/$(containers blog other)/restart?t=0"
ok 'after a restart too' within 30 blog_reaches_shop

end_pid "$dev_pid" 60
is "$(nft list tables | grep "$bridge")" '' 'dev leaves no tables'

done_testing
