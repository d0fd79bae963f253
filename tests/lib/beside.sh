# Several machines that share one store, each with its own local bus, engine, daemons and gateway, all in the test's
# network namespace. Machine N is named mN, listens on 127.0.0.N, has the local overlay address fd99::N, and uses
# 10.101.N.0/24 for containers. The servers require no authentication. Sourced after netns.sh, fixture.sh, bus.sh and
# engine.sh.

# machines_start N: starts the store and N machines, and waits until they are ready. $machine_engine is `fake`, or a
# function that is called with each machine's name and sets DOCKER_HOST.
machines_start() {
	machines=$(seq -f 'm%.0f' "$1")
	ip link set lo up
	store_port=$(free_port)
	leaf_port=$(free_port)
	store_configure '' store
	store_start || bail 'the store did not start'
	for machine in $machines; do
		machine_make "$machine"
		machine_bus "$machine"
	done
	bus_url=$(url_of m1)
	streams_make || bail "no streams: $(cat "$work/out")"
	for machine in $machines; do
		machine_record "$machine" active
		machine_run "$machine"
	done
}

url_of() {
	echo "nats://127.0.0.${1#m}:4222"
}

machine_record() { # machine_record MACHINE LIFE-CYCLE
	bus "$bus_url" append "ployz.v1.intent.member.$1" "$(printf \
		'{"id":"%s","name":"%s","region":"default","zone":"%s","life_cycle":"%s","subnet":"10.101.%s.0/24","overlay":"fd99::%s"}' \
		"$1" "$1" "$1" "$2" "${1#m}" "${1#m}")" any >"$work/out"
}

machine_make() {
	machine_dir=$work/$1
	ip -6 addr add "fd99::${1#m}/128" dev lo nodad
	mkdir -p "$machine_dir/run" "$machine_dir/bus"
	cat >"$machine_dir/bus.conf" <<-END
	server_name: $1
	listen: "127.0.0.${1#m}:4222"
	leafnodes { remotes [ { urls [ "nats-leaf://127.0.0.1:$leaf_port" ] } ], reconnect: 1 }
	jetstream { domain: $1, store_dir: "$machine_dir/bus" }
	max_payload: 8MB
	END
	printf 'bus = %s\nmachine = %s\n' "$(url_of "$1")" "$1" >"$machine_dir/operator.conf"
}

# machine_start_one MACHINE NAME COMMAND…: starts a process that logs to NAME.log in the machine's directory.
machine_start_one() {
	one_dir=$work/$1 one_name=$2
	shift 2
	start "$one_dir/$one_name.log" "$@"
	echo "$started" >"$one_dir/$one_name.pid"
}

machine_linked() {
	bus "$(url_of "$1")" request '$JS.ployz.API.INFO' ''
}

machine_bus() {
	machine_start_one "$1" bus "${NATS_SERVER:-nats-server}" -c "$work/$1/bus.conf"
	within 20 machine_linked "$1" || bail "machine $1 does not reach the store: $(cat "$work/$1/bus.log")"
}

# daemon_start MACHINE NAME [OPTION…]
daemon_start() {
	daemon_of=$1 daemon=$2
	shift 2
	machine_start_one "$daemon_of" "$daemon" "$daemon" --bus "$(url_of "$daemon_of")" --machine "$daemon_of" \
		--config "$work/none" --credentials "$work/none" --run "$work/$daemon_of/run" \
		--state "$work/$daemon_of/$daemon" "$@"
}

daemon_answers() { # daemon_answers MACHINE NAME
	bus "$(url_of "$1")" request "ployz.v1.$1.$2.status" '{}'
}

engine_of() {
	machine_start_one "$1" engine engine "$work/$1/engine.sock"
	DOCKER_HOST=unix://$work/$1/engine.sock
	ip route replace local "10.101.${1#m}.0/24" dev lo
	within 30 engine_answers "$DOCKER_HOST"
}

# machine_run MACHINE: starts its engine, daemons and proxy, and waits until all are ready.
machine_run() {
	address=127.0.0.${1#m}
	gateway_options="--gateway-http $address:8080 --gateway-address $address --pool 16"
	"${machine_engine:-engine_of}" "$1"
	daemon_start "$1" agentd --engine "$DOCKER_HOST" --isolation off --network "plt${1#m}" --bridge "plt${1#m}" \
		--secrets "$work/$1/secrets"
	daemon_start "$1" placerd --gateway-http "$address:8080" --gateway-address "$address"
	daemon_start "$1" leased
	daemon_start "$1" dnsd --dns-listen "$address:5353" --forward 127.0.0.1:1
	# shellcheck disable=SC2086 # a list of options
	routed --bus "$(url_of "$1")" --machine "$1" --config "$work/none" --credentials "$work/none" --run "$work/$1/run" \
		--state "$work/$1/routed" $gateway_options --prepare >"$work/$1/prepare.log" 2>&1 ||
		bail "no configuration for the proxy: $(cat "$work/$1/prepare.log")"
	machine_start_one "$1" gateway haproxy -W -dMglobal,no-tag -S "$work/$1/run/haproxy-master.sock" \
		-f "$work/$1/run/haproxy.cfg"
	# shellcheck disable=SC2086
	daemon_start "$1" routed $gateway_options
	for daemon in agentd placerd leased routed dnsd; do
		within 20 daemon_answers "$1" "$daemon" || bail "$daemon of $1: $(cat "$work/$1/$daemon.log")"
	done
	within 20 machine_ready "$1" || bail "machine $1 is not ready: $(bus "$(url_of "$1")" request "ployz.v1.$1.agentd.status" '{}')"
}

machine_ready() {
	daemon_answers "$1" agentd | grep -q '"ready":true.*"adopted":true'
}

# machine_kill MACHINE: kills all its processes at once.
machine_kill() {
	killed=
	for pid_file in "$work/$1"/*.pid; do
		read -r pid <"$pid_file"
		killed="$killed $pid $(child_of "$pid" haproxy)"
	done
	# shellcheck disable=SC2086 # a list of pids
	kill -KILL $killed
	for pid in $killed; do
		within 30 gone "$pid"
	done
	rm -f "$work/$1"/*.pid
}

machine_back() {
	machine_bus "$1"
	machine_run "$1"
}

# ctl_at MACHINE ARGUMENT…: runs ployzctl on that machine.
ctl_at() {
	at=$1
	shift
	ployzctl --context "$work/$at/operator.conf" "$@"
}

# get_at MACHINE HOST: sends a request through the machine's gateway.
get_at() {
	curl -s -f --max-time 5 -H "Host: $2" "http://127.0.0.${1#m}:8080/"
}

# names_at MACHINE NAME: prints the addresses that its resolver returns, sorted.
names_at() {
	dig +short +tries=1 +time=3 "@127.0.0.${1#m}" -p 5353 "$2" A | sort
}
