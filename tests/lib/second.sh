# A second machine of the mesh: a network namespace with its own /run, and a userspace WireGuard in each. Sourced after
# tests/lib/meshd.sh, by a test that calls `apart`.

device=ployz-mesh

# The first machine is this namespace, and the second is `two`. Both use the same names for the device and for the
# socket of wireguard-go.
two() {
	nsenter -t "$two_pid" -n -m "$@"
}

# second_begin: gives the machines the addresses 10.9.0.1 and 10.9.0.2. The second machine also has an unreachable
# address, which is listed first.
second_begin() {
	start "$work/two.log" unshare --net --mount sh -c 'mount -t tmpfs tmpfs /run && echo ready && exec sleep 1000'
	two_pid=$started
	within 30 grep -q ready "$work/two.log" || bail "no second machine: $(cat "$work/two.log")"
	two ip link add eth1 type veth peer name eth2
	ip link add eth0 type veth peer name eth0 netns "$two_pid"
	ip addr add 10.9.0.1/24 dev eth0
	ip link set eth0 up
	for address in 10.8.0.77/24,eth1 10.9.0.2/24,eth0; do
		two ip addr add "${address%,*}" dev "${address#*,}"
		two ip link set "${address#*,}" up
	done
	two ip link set lo up
	mkdir -p "$work/2/state"
	cat >"$work/2/ployz.conf" <<-END
	bus = nats://127.0.0.1:10422
	store-listen = 127.0.0.1:10424
	credentials = $work/2/credentials
	run = $work/2/run
	state = $work/2/state
	bus-data = $work/2/bus
	store-data = $work/2/store
	name = web-02
	wireguard = userspace
	END
}

wireguard_start() { # wireguard_start LOG [COMMAND…]: starts wireguard-go, with COMMAND as a prefix.
	wireguard_log=$1
	shift
	start "$wireguard_log" "$@" wireguard-go -f "$device"
	wireguard_pid=$started
	within 30 wireguard_answers "$device" "$@"
}

# Writes the peers file that a join would leave on the second machine. It lists the first machine, which runs the store.
second_joined() {
	printf '{"peers":[{"machine":"%s","name":"web-01","public_key":"%s","endpoint":"10.9.0.1:51820","seat":true}]}\n' \
		"$machine" "$(wg pubkey <"$credentials/wireguard.key")" >"$work/2/state/peers.json"
}

# second_prepare: prepares the second machine, and sets $machine2, $key2 (its WireGuard key) and $bus_key2.
second_prepare() {
	run two meshd --config "$work/2/ployz.conf" --prepare
	machine2=$(cat "$work/2/credentials/machine")
	key2=$(wg pubkey <"$work/2/credentials/wireguard.key")
	bus_key2=$(sed -n 's/^bus = //p' "$work/2/credentials/public-keys")
}

# second_admit: appends the records with which the first machine admits the second.
second_admit() {
	as meshd append "ployz.v1.intent.member.$machine2" "{\"id\":\"$machine2\",\"name\":\"web-02\",\"region\":\"default\",
		\"public_key\":\"$key2\",\"bus_key\":\"$bus_key2\",\"life_cycle\":\"active\"}" 0
}

# `two` is not used here, because the pid must be that of the program itself.
second_nats_start() {
	start "$work/2/nats.log" nsenter -t "$two_pid" -n -m nats-server -c "$work/2/run/nats.conf"
	nats2_pid=$started
}
second_start() {
	second_nats_start
	start "$work/2/meshd.log" nsenter -t "$two_pid" -n -m meshd --config "$work/2/ployz.conf"
	meshd2_pid=$started
}
two_says() {
	grep -Eq -e "$1" "$work/2/meshd.log"
}
# as_two USER COMMAND…: runs tests/tool/bus on the second machine's local bus. Both machines use the operator of the
# first.
as_two() {
	user=$1
	shift
	BUS_SIGN=$credentials/operator.conf two bus nats://127.0.0.1:10422 \
		"$user:$(sed -n 's/^password = //p' "$work/2/credentials/$user.conf")" "$@"
}

# store_reloads: reloads the store when its configuration has been written, as its supervisor does.
store_reloads() {
	start "$work/reloads.log" sh -c 'last=$(stat -c %i "$1")
		while sleep 0.05; do
			now=$(stat -c %i "$1") && [ "$now" != "$last" ] && kill -HUP "$2" && last=$now
		done' sh "$work/run/store/store.conf" "$store_pid"
}

now_ms() {
	perl -MTime::HiRes -e 'printf "%d", 1000 * Time::HiRes::clock_gettime(7)'
}
