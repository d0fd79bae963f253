#!/bin/sh
# test: gate, 11 s
# Starts several `ployzctl dev` at once, before the servers of the first are listening. None may take another's port,
# bridge, network or subnet, and a refused start must leave nothing behind.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

engine_start_fake
gates_make

# dev NUMBER BUS-PORT [OPTION…]: starts a cluster in $work/NUMBER, with its output in $work/NUMBER.log.
dev() {
	dev_number=$1 dev_bus=$2
	shift 2
	start "$work/$dev_number.log" ployzctl dev --dir "$work/$dev_number" --engine "$DOCKER_HOST" \
		--bridge "plt$dev_number" --network "plt$dev_number" --subnet "10.101.$dev_number.0/24" \
		--bus-port "$dev_bus" --gateway-http "127.0.0.1:$(free_port)" --dns-listen "127.0.0.1:$(free_port)" "$@"
}
leaf_port_of() {
	sed -n 's/^leaf-listen = 127.0.0.1://p' "$work/$1/etc/ployz.conf"
}
is_ready() {
	grep -q '^ready' "$work/$1.log"
}

: >"$gates/store"
: >"$gates/nats"
first_bus=$(free_port)
dev 1 "$first_bus"
ok 'the first one starts' within 30 leaf_port_of 1
dev 2 "$(free_port)"
ok 'so does a second' within 30 leaf_port_of 2
is "$(leaf_port_of 1)" 7422 'the store of the first has its usual port'
isnt "$(leaf_port_of 2)" 7422 'that of the second another one'
run ployzctl dev --dir "$work/3" --engine "$DOCKER_HOST" --bus-port "$first_bus"
exits 1 'refused: the port that the bus of the first will have'
like "$err" "cannot listen on 127.0.0.1:$first_bus .*: in use by another" 'naming it'
let_back store bus
ok 'the first is ready' within 60 is_ready 1
ok 'and the second' within 60 is_ready 2

# refused CODE REGEX OPTION…: checks that `ployzctl dev` is refused in a new directory.
refused() {
	refused_code=$1 refused_text=$2
	shift 2
	run timeout 20 ployzctl dev --dir "$work/new/dev" --engine "$DOCKER_HOST" --bus-port 4000 "$@"
	like "$code $err" "^$refused_code .*$refused_text" "refused: $*"
	ok 'it leaves no directory' test ! -e "$work/new"
}
for subnet in 10.1.2.3/24 192.0.0.0/16 10.1.0.0/8 nonsense; do
	refused 2 "--subnet '$subnet': it must be" --subnet "$subnet"
done
refused 2 'when there are several machines' --subnet 10.1.2.0/24 --machines 2
for option in bridge network wireguard gateway-address forward; do
	refused 2 "--$option 'a b': it must be" "--$option" 'a b'
done
refused 1 'expected ADDRESS:PORT' --gateway-http nowhere
refused 1 'bridge lo: it belongs to another program' --bridge lo

takes_nothing() { # takes_nothing OWNER
	refused 1 "bridge plt1: it belongs to $1" --bridge plt1
	refused 1 "network plt1: it belongs to $1" --network plt1
	refused 1 "subnet 10.101.1.0/24: it belongs to $1" --subnet 10.101.1.0/24
}
within 20 engine_api GET /networks/plt1
network=$(engine_api GET /networks/plt1)
takes_nothing 'another .ployzctl dev'
kill -KILL "$(cat "$work/1/lock")"
within 30 gone "$(cat "$work/1/lock")"
takes_nothing 'another cluster'
is "$(engine_api GET /networks/plt1)" "$network" 'the network of the first is as it was'
done_testing
