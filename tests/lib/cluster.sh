# Runs a one-machine cluster with `ployzctl dev`, using the test's own directory, ports and subnet, and provides client
# functions for it. Sourced after fixture.sh and engine.sh.

cluster_dir=$work/dev

cluster_choose() {
	gateway=127.0.0.1:$(free_port)
	resolver=127.0.0.1:$(free_port)
	bus_port=$(free_port)
	leaf_port=$(free_port)
	store_port=$(free_port)
	# Chooses a bridge name and a /24 that no other cluster on this host uses.
	cluster_number=$(subnet_number)
	bridge=plt$cluster_number
	at_end "ip link del $bridge 2>/dev/null"
	engine_let "$bridge"
}

# cluster_run [OPTIONS…]: starts `ployzctl dev` in the background, with its output in $work/dev.log and its pid in
# $dev_pid. $cluster_prefix may name a command that starts it.
cluster_run() {
	: >"$work/dev.log" # discards the output of an earlier run
	start "$work/dev.log" ${cluster_prefix-} ployzctl dev --dir "$cluster_dir" --engine "$DOCKER_HOST" --bridge "$bridge" \
		--subnet "10.101.$cluster_number.0/24" --network "$bridge" --bus-port "$bus_port" --leaf-port "$leaf_port" \
		--store-port "$store_port" --gateway-http "$gateway" --dns-listen "$resolver" "$@"
	dev_pid=$started
}

# Whether all programs run, even if a daemon has a problem.
cluster_is_up() {
	gone "$dev_pid" || grep -Eq '^ready|running, but not ready' "$work/dev.log"
}

# cluster_start [OPTIONS…]: starts the cluster and waits until it is ready. On failure, it ends the test and prints
# dev's output.
cluster_start() {
	cluster_choose
	cluster_up "$@"
}

cluster_up() {
	cluster_run "$@"
	within 60 cluster_is_up
	if gone "$dev_pid" || ! cluster_is_up; then
		diag "$(tail -n 30 "$work/dev.log")"
		bail 'ployzctl dev did not become ready'
	fi
	# On a busy machine, Podman answers only agentd's second attempt.
	[ "${DOCKER_HOST##*/}" != podman.sock ] ||
		within 120 grep -q 'container engine .*reachable' "$cluster_dir/log/agentd.log" || bail 'agentd does not reach Podman'
}

ctl() {
	ployzctl --dir "$cluster_dir" "$@"
}

# deploy FILE [OPTION…]: deploys the manifest, and ends the test if that fails.
deploy() {
	must ctl deploy -f "$@"
}

# pid_of NAME: prints the pid of a process that dev started. NAME is a daemon's name, bus, store or gateway.
pid_of() {
	cat "$cluster_dir/run/$1.pid" 2>/dev/null
}

# get HOST PATH: sends a request through the gateway and prints the body; fails unless the status is 2xx.
get() {
	curl -s -f --max-time 15 -H "Host: $1" "http://$gateway$2"
}

# answers HOST PATH TEXT: the body's first line is TEXT.
answers() {
	[ "$(get "$1" "$2" | head -n 1)" = "$3" ]
}

get_status() {
	curl -s -o /dev/null -w '%{http_code}' --max-time 15 -H "Host: $1" "http://$gateway$2"
}

# ask NAME TYPE [OPTIONS…]: prints the resolver's answer in short form; ask_status prints its response code.
ask() {
	dig +short +tries=1 +time=3 "@${resolver%:*}" -p "${resolver#*:}" "$@" | sort
}

ask_status() {
	dig +tries=1 +time=3 "@${resolver%:*}" -p "${resolver#*:}" "$@" | sed -n 's/.*status: \([A-Z]*\).*/\1/p'
}

# restarted NAME PID: whether a process other than PID now runs as NAME.
restarted() {
	new=$(pid_of "$1") && [ -n "$new" ] && [ "$new" != "$2" ] && alive "$new"
}

candidates_start() {
	ctl --json ps 2>/dev/null | grep -Eq '"state":"(created|starting)"'
}

# both_have_names NAMESPACE: whether the resolver returns two replicas of the service web.
both_have_names() {
	[ "$(lines "$(ask "web.$1.ployz.internal" A)")" -eq 2 ]
}

# Whether the two servers have reconnected, so that a plan for $work/next.yaml can be made.
store_answers() {
	ctl plan -f "$work/next.yaml"
	[ $? -le 1 ]
}

# containers NAMESPACE [SERVICE]: prints the ids of this cluster's containers; the engine may also run others.
containers() {
	engine_containers "ployz.machine=$(cat "$cluster_dir/etc/credentials/machine")" "ployz.namespace=$1" \
		${2:+"ployz.service=$2"}
}

# life CONTAINER…: prints the state and start time of each container. The line changes if the container is stopped or
# restarted.
life() {
	for container; do
		engine_api GET "/containers/$container/json" |
			sed -n 's/.*"Running":\([a-z]*\).*"StartedAt":"\([^"]*\)".*/\1 \2/p' | sed "s/^/$container /"
	done
}

lease_is_held() {
	ctl --json lease show "$1" | grep -q '"state":"held"'
}

lines() {
	printf '%s' "$1" | grep -c '' || true
}

# load_start HOST [PATH]: sends a steady load to the gateway over persistent and new connections; load_end stores the
# report in $loaded.
load_start() {
	load -k 3 -n 3 -r 40 -H "$1" "$gateway" "${2:-/}" >"$work/load.out" 2>"$work/load.err" &
	load_pid=$!
	end_later $load_pid
}

load_end() {
	kill -TERM "$load_pid"
	wait "$load_pid"
	loaded=$(cat "$work/load.out")
}

# load_was_clean NAME: checks that requests were sent and that each got a 2xx response.
load_was_clean() {
	case $loaded in
	'requests 0 '*) fail "$1" 'the load asked nothing' ;;
	*' status 0 errors 0 '*) pass "$1" ;;
	*) fail "$1" "$loaded
$(cat "$work/load.err")" ;;
	esac
	diag "$loaded"
}

# Common set-up of the end-to-end shell tests: an engine, two images and a cluster.
cluster_with_images() {
	engine_start || bail "$engine_reason"
	image=plt-$$
	for version in v1 v2; do
		engine_image "$image:$version" || bail 'the engine takes no image'
		at_end "engine_image_rm $image:$version"
	done
	cluster_start "$@"
}

# web_manifest NAMESPACE REPLICAS NAME [ARGUMENT…]: prints a manifest whose service `web` runs $image:v1 and responds
# with NAME for the host NAMESPACE.test. The ARGUMENTs are passed to testsvc. The caller may append further lines of the
# service, or further services.
web_manifest() {
	web_ns=$1 web_replicas=$2 web_name=$3
	shift 3
	cat <<-END
	namespace: $web_ns
	services:
	  web:
	    image: $image:v1
	    replicas: $web_replicas
	    command: [/bin/testsvc, --name, $web_name$(for arg; do printf ', "%s"' "$arg"; done)]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [$web_ns.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	END
}

# --- keeping programs down: dev starts them through wrappers, which wait until the test releases them

# gates_make: creates the wrappers; call it before cluster_start.
gates_make() {
	gates=$work/gates
	mkdir -p "$gates" "$work/gated"
	# dev starts the daemons that are in its own directory.
	cp "$BUILD/bin/ployzctl" "$work/gated/"
	for gated in meshd leased placerd routed dnsd agentd certd timerd ployz-volume; do
		gate_make "$gated" "$gated" "$BUILD/bin/$gated"
	done
	# open-store waits too, because it reads the files that a test replaces while the store is away.
	gate_make open-store store "$BUILD/bin/open-store"
	gate_make nats-server '$(basename "${2-none}" .conf)' "$(command -v nats-server)"
	PATH=$work/gated:$PATH
}

# gate_make PROGRAM NAME PATH: writes a wrapper for PROGRAM that waits while $gates/NAME exists.
gate_make() {
	cat >"$work/gated/$1" <<-END
	#!/bin/sh
	[ ! -x "$work/gated/before-$1" ] || "$work/gated/before-$1" "\$@"
	while [ -e "$gates/$2" ]; do
		sleep 0.05
	done
	[ ! -e "\${2-}.three" ] || { set -- "\$1" "\$2.three" && export GOMAXPROCS=1; }
	exec "$3" "\$@"
	END
	chmod 755 "$work/gated/$1"
}

gate_of() {
	case $1 in
	bus) echo nats ;;
	*) echo "$1" ;;
	esac
}

# keep_away NAME…: kills programs that dev or store_run supervises, and prevents their restart until let_back NAME….
keep_away() {
	for away; do
		: >"$gates/$(gate_of "$away")"
		away_pid=$(pid_of "$away")
		[ -z "$away_pid" ] || kill -KILL "$away_pid"
		within 30 gone "$away_pid"
	done
}

let_back() {
	for back; do
		rm -f "$gates/$(gate_of "$back")"
	done
}

# --- a store with three replicas: dev's own nats-server is the first, and store_run runs the others. meshd does not
# manage them and cannot restart an unresponsive one (restart_isolated in meshd/tracker/tracker.c); GOMAXPROCS=1 avoids that
# race.

# three_choose: call it after gates_make and before cluster_run, which needs leaf_port=$leaf_port_1.
three_choose() {
	for number in 1 2 3; do
		eval "leaf_port_$number=$(free_port) route_port_$number=$(free_port)"
	done
	cat >"$work/gated/before-nats-server" <<-END
	#!/bin/sh
	exec sh tests/lib/three-stores "\${2-}" "$cluster_dir" $leaf_port_1 $leaf_port_2 $leaf_port_3 $route_port_1 $route_port_2 $route_port_3
	END
	chmod 755 "$work/gated/before-nats-server"
	store_run 2
	store_run 3
}

# store_run NUMBER: runs this store and restarts it whenever it exits. Sets $store_run_NUMBER to the pid of the loop.
store_run() {
	start "$work/store$1.log" sh -c '
		trap "kill -TERM \$server; wait; exit" TERM
		while :; do
			if [ -e "$1.conf" ] && [ ! -e "$2" ]; then
				GOMAXPROCS=1 nats-server -c "$1.conf" &
				server=$!
				echo $server >"$1.pid"
				wait $server
			else
				sleep 0.05
			fi
		done' sh "$cluster_dir/run/store$1" "$gates/store$1"
	eval "store_run_$1=$started"
}

# as USER COMMAND…: sends one request with tests/tool/bus as this user of the local bus; `admin` signs in to the store.
as() {
	as_user=$1 as_port=$bus_port
	shift
	[ "$as_user" != admin ] || as_port=$store_port
	BUS_SIGN=$cluster_dir/etc/credentials/$as_user.conf "$BUILD/tool/bus" "nats://127.0.0.1:$as_port" \
		"$as_user:$(sed -n 's/^password = //p' "$cluster_dir/etc/credentials/$as_user.conf")" "$@"
}

stream_info() { # stream_info STREAM
	as meshd request "\$JS.ployz.API.STREAM.INFO.$1" ''
}

# leader_of STREAM: prints the name of the stream's leader, in the form that pid_of accepts.
leader_of() {
	case $(stream_info "$1" | sed -n 's/.*"leader":"store-\([a-z0-9]*\)".*/\1/p') in
	'') return 1 ;;
	2) echo store2 ;;
	3) echo store3 ;;
	*) echo store ;;
	esac
}

STREAMS='PLOYZ_INTENT PLOYZ_FACTS PLOYZ_MANIFESTS PLOYZ_SECRETS PLOYZ_STATUS KV_PLOYZ_LEASES'

# Whether every stream has three current replicas.
replicas_current() {
	for stream in $STREAMS; do
		[ "$(stream_info "$stream" | grep -o '"current":true' | wc -l)" -eq 2 ] || return 1
	done
}

three_replicate() {
	as admin streams 3 "$(sed -n 's/.*"store":"\([a-z0-9]*\)".*/\1/p' "$cluster_dir/state/meshd/store.json")" \
		"$(sed -n 's/.*"generation":\([0-9]*\).*/\1/p' "$cluster_dir/state/meshd/store.json")"
}

# cluster_start_three: cluster_start with a store of three replicas.
cluster_start_three() {
	three_choose
	cluster_choose
	leaf_port=$leaf_port_1
	cluster_up "$@"
	within 60 three_replicate || bail "the streams cannot be replicated: $(three_replicate 2>&1)"
	within 60 replicas_current || bail "the replicas do not follow: $(stream_info PLOYZ_INTENT)"
}
