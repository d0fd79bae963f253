# Two machines of a cluster, each with its own network, /run, bus, container engine and mesh device, joined by one link
# (10.9.0.0/24). Sourced after engine.sh, bus.sh and apart.sh, by a test that calls `apart`.
#
#   PAIR_ENGINE   the engine of both: docker (default) or podman
#   PAIR_TREE     root of a Debian tree whose engine is used instead of this system's

mesh=ployz-mesh
pair_leaf=7422
pair_bus=4222

# on N COMMAND…: runs the command on machine N.
on() {
	on_pid=$(cat "$work/$1/pid") || return
	shift
	nsenter -t "$on_pid" -n -m --wdns="$PWD" "$@"
}

machine_start() {
	mkdir -p "$work/$1" "$ENGINE_TMPDIR/$1"
	# Podman keeps its locks in /dev/shm.
	start "$work/$1/log" unshare --net --mount sh -c 'mount -t tmpfs -o mode=755 tmpfs /run &&
		mount -t tmpfs tmpfs /dev/shm && ip link set lo up && echo ready && exec sleep 100000'
	echo "$started" >"$work/$1/pid"
	within 30 grep -q ready "$work/$1/log" || bail "no machine $1: $(cat "$work/$1/log")"
}

link_up() {
	on "$1" ip addr add "10.9.0.$1/24" dev eth0
	on "$1" ip link set eth0 up
}

# --- engines

# Runs the engine with a tree as its root, and with this system's processes, devices and data directories.
tree_run() {
	tree=$1
	shift
	exec unshare --mount sh -c '
		mount --make-rprivate / && mount --rbind "$1" /mnt || exit
		for shared in proc sys dev run tmp var/tmp; do
			mount --rbind "/$shared" "/mnt/$shared" || exit
		done
		cd /mnt && pivot_root . mnt && umount -l /mnt || exit
		shift
		exec "$@"' sh "$tree" "$@"
}

# Docker writes its own firewall rules, as in a default installation.
docker_run() {
	TMPDIR=$1 exec dockerd --data-root "$1/data" --exec-root "$1/exec" --pidfile "$1/pid" -H "unix://$1/engine.sock" \
		--bridge=none --ip6tables=false
}

podman_run() {
	mkdir -p "$1/networks" "$1/tmp" /var/lib/cni
	mount -t tmpfs -o mode=755 tmpfs /var/lib/cni
	printf '[containers]\npids_limit = 0\n' >"$1/containers.conf"
	TMPDIR=$1/tmp CONTAINERS_CONF=$1/containers.conf exec podman --root "$1/root" --runroot "$1/run" \
		--network-config-dir "$1/networks" --storage-driver vfs --cgroup-manager cgroupfs \
		system service --time=0 "unix://$1/engine.sock"
}

# engine_empty N: removes the containers, because they outlive Docker and would leave their cgroups behind.
engine_empty() {
	engine_of "$1"
	for left in $(engine_api GET '/containers/json?all=1' | grep -o '"Id":"[0-9a-f]*' | cut -d '"' -f 4); do
		engine_api DELETE "/containers/$left?force=1&v=1"
	done
}

engine_of() {
	DOCKER_HOST=unix://$ENGINE_TMPDIR/$1/engine.sock
	export DOCKER_HOST
}

engine_begin() {
	engine_command=". tests/lib/pair.sh; ${PAIR_ENGINE:-docker}_run $ENGINE_TMPDIR/$1"
	if [ -n "${PAIR_TREE-}" ]; then
		# Sources the test library for its functions.
		cp tests/lib/pair.sh "$ENGINE_TMPDIR/pair.sh"
		start "$work/$1/engine.log" on "$1" sh -c ". tests/lib/pair.sh; tree_run $PAIR_TREE sh -c \
			'. $ENGINE_TMPDIR/pair.sh; ${PAIR_ENGINE:-docker}_run $ENGINE_TMPDIR/$1'"
	else
		start "$work/$1/engine.log" on "$1" sh -c "$engine_command"
	fi
	at_end "engine_empty $1"
	engine_of "$1"
	within 120 engine_answers "$DOCKER_HOST" || bail "no engine on machine $1: $(tail -n 5 "$work/$1/engine.log")"
	engine_image "$image" one || bail "the engine of machine $1 takes no image"
}

# --- the mesh, as meshd brings it up before there is a bus

meshd_prepare() {
	on "$1" meshd --config "$work/$1/ployz.conf" --prepare >"$work/$1/prepare.log" 2>&1 ||
		bail "meshd on machine $1: $(cat "$work/$1/prepare.log")"
}

mesh_configure() {
	mkdir -p "$work/$1/state"
	cat >"$work/$1/ployz.conf" <<-END
	credentials = $work/$1/credentials
	run = $work/$1/run
	state = $work/$1/state
	bus-data = $work/$1/unused
	store-data = $work/$1/unused
	name = m$1
	wireguard = userspace
	END
	on "$1" mkdir -p /run/wireguard
	start "$work/$1/wireguard.log" on "$1" wireguard-go -f "$mesh"
	within 30 wireguard_answers "$mesh" on "$1" || bail "no WireGuard on machine $1: $(cat "$work/$1/wireguard.log")"
	meshd_prepare "$1"
}

# mesh_peer N OTHER: writes the peers file that meshd would derive from the member records.
mesh_peer() {
	printf '{"subnet":"10.101.%d.0/24","peers":[{"machine":"m%d","name":"m%d","public_key":"%s",
		"subnet":"10.101.%d.0/24","endpoint":"10.9.0.%d:51820"}]}\n' "$1" "$2" "$2" \
		"$(wg pubkey <"$work/$2/credentials/wireguard.key")" "$2" "$2" >"$work/$1/state/peers.json"
	meshd_prepare "$1"
}

# mesh_follow: updates the mesh as meshd does when the machine gets the address of its bridge. Podman creates the bridge
# only with the first container.
mesh_follow() {
	meshd_prepare 1
	meshd_prepare 2
}

overlay_of() {
	on "$1" ip -6 -o addr show dev "$mesh" scope global | sed 's/.*inet6 \([^/]*\).*/\1/'
}

# --- the bus: the store is on machine 1

bus_begin() {
	mkdir -p "$work/$1/bus"
	cat >"$work/$1/bus.conf" <<-END
	server_name: m$1
	listen: 127.0.0.1:$pair_bus
	leafnodes { remotes [ { urls [ "nats-leaf://10.9.0.1:$pair_leaf" ] } ], reconnect: 1 }
	jetstream { domain: m$1, store_dir: "$work/$1/bus" }
	max_payload: 8MB
	END
	start "$work/$1/bus.log" on "$1" nats-server -c "$work/$1/bus.conf"
	within 20 bus "$1" request '$JS.ployz.API.INFO' '' || bail "no bus on machine $1: $(tail -n 3 "$work/$1/bus.log")"
}

store_begin() {
	mkdir -p "$work/store"
	cat >"$work/store.conf" <<-END
	server_name: store
	listen: 127.0.0.1:4223
	leafnodes { listen: 10.9.0.1:$pair_leaf }
	jetstream { domain: ployz, store_dir: "$work/store", sync_interval: always }
	max_payload: 8MB
	END
	start "$work/store.log" on 1 nats-server -c "$work/store.conf"
}

# bus N COMMAND…: runs tests/tool/bus on machine N.
bus() {
	bus_at=$1
	shift
	on "$bus_at" "$BUILD/tool/bus" "nats://127.0.0.1:$pair_bus" "$@"
}

# --- agentd, and containers

# agentd_begin N [OPTION…]: writes the machine's member record and starts agentd.
agentd_begin() {
	number=$1
	shift
	bus 1 append "ployz.v1.intent.member.m$number" "{\"id\":\"m$number\",\"name\":\"m$number\",
		\"subnet\":\"10.101.$number.0/24\",\"life_cycle\":\"active\"}" any >/dev/null
	start "$work/$number/agentd.log" on "$number" agentd --bus "nats://127.0.0.1:$pair_bus" --machine "m$number" \
		--state "$work/$number/agentd" --run "$work/$number" --config "$work/none" --credentials "$work/none" \
		--secrets "$work/$number/secrets" --engine "unix://$ENGINE_TMPDIR/$number/engine.sock" --wireguard userspace "$@"
	within 90 network_is_ready "$number" ||
		bail "no network on machine $number: $(tail -n 5 "$work/$number/agentd.log")"
}

network_is_ready() {
	bus "$1" request "ployz.v1.m$1.agentd.status" '{}' | grep -q '"ready":true'
}

# container N NAMESPACE SERVICE [REACHABLE_FROM]: deploys a service with one instance on machine N.
container() {
	pair_deploys=$((${pair_deploys:-0} + 1))
	deploy=d$pair_deploys
	instance=$2.$3.0.$deploy
	echo "$instance" >"$work/$1/$2.$3"
	fields="\"namespace\":\"$2\",\"epoch\":$pair_deploys,\"deploy\":\"$deploy\",\"generation\":1"
	fields="$fields,\"opened\":$(head_append "$2" \
		",\"open\":{\"deploy\":\"$deploy\",\"epoch\":$pair_deploys,\"generation\":1}")"
	order="{\"name\":\"$3\",\"image\":\"$image\",\"command\":[\"/bin/testsvc\",\"--port\",\"8080\"],
		\"ready\":{\"running\":\"100ms\"}}"
	bus 1 request "ployz.v1.m$1.agentd.lock" "{$fields,\"holder\":\"m1\",\"reserve\":{}}" >"$work/answer" &&
		bus 1 request "ployz.v1.m$1.agentd.start" "{$fields,\"instance\":\"$instance\",\"slot\":0,
			\"service\":$order}" >"$work/answer" || bail "machine $1 starts nothing: $(cat "$work/answer")"
	within 90 has_address "$1" "$2" "$3" || bail "no container $instance: $(tail -n 5 "$work/$1/agentd.log")"
	printf '{"name":"%s"%s,"slots":[{"slot":0,"instance":"%s","machine":"m%d","deploy":"%s"}]}\n' "$3" \
		"${4:+,\"reachable_from\":$4}" "$instance" "$1" "$deploy" >>"$work/$2.services"
	head_append "$2" '' >"$work/answer"
}

# head_append NAMESPACE OPEN: appends a head with all services deployed so far, and prints its sequence.
head_append() {
	bus 1 append "ployz.v1.intent.namespace.$1" "{\"namespace\":\"$1\",\"writer\":\"$deploy\",
		\"epoch\":$pair_deploys,\"generation\":1,\"deploy\":\"$deploy\",
		\"services\":[$(paste -sd , "$work/$1.services" 2>/dev/null)]$2}" any
}

# address_of N NAMESPACE SERVICE: prints the address of the service's ready instance.
address_of() {
	bus 1 last PLOYZ_FACTS "ployz.v1.facts.m$1.$2" | sed 's/{"id"/\n&/g' | grep -F "\"$(cat "$work/$1/$2.$3")\"" |
		sed -n 's/.*"state":"ready".*"address":"\([0-9.]*\)".*/\1/p; s/.*"address":"\([0-9.]*\)".*"state":"ready".*/\1/p'
}

has_address() {
	[ -n "$(address_of "$@")" ]
}

# in_container N NAMESPACE SERVICE COMMAND…: runs a program of this system in the container's network namespace.
in_container() {
	engine_of "$1"
	in_pid=$(engine_api GET "/containers/$(cat "$work/$1/$2.$3")/json" | grep -o '"Pid": *[0-9]*' | head -n 1 |
		grep -o '[0-9]*$')
	shift 3
	nsenter --net="/proc/$in_pid/ns/net" "$@"
}

# pair_begin: starts both machines, without agentd.
pair_begin() {
	image=plt-pair:one
	for litter in $(engine_litter) /sys/fs/cgroup/libpod_parent /var/lib/cni; do
		[ -e "$litter" ] || at_end "rmdir $litter"
	done
	machine_start 1
	machine_start 2
	ip link add eth0 netns "$(cat "$work/1/pid")" type veth peer name eth0 netns "$(cat "$work/2/pid")"
	for number in 1 2; do
		link_up $number
		mesh_configure $number
	done
	mesh_peer 1 2
	mesh_peer 2 1
	store_begin
	for number in 1 2; do
		bus_begin $number
		engine_begin $number
	done
	bus 1 streams >"$work/answer" 2>&1 || bail "no streams: $(cat "$work/answer")"
}
