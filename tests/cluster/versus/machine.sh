# The machine of one side: its engine, its cluster if $side is ployz, and a network namespace outside it for the visitor.
# Sourced after tests/lib/cluster.sh, inside tests/contain.
# shellcheck disable=SC2034,SC2154 # it shares variables with those libraries

MACHINE=192.0.2.1
OUTSIDE=192.0.2.2

outside() {
	nsenter --target "$outside_pid" --net "$@"
}

outside_exists() {
	[ "$(readlink "/proc/$outside_pid/ns/net")" != "$(readlink /proc/self/ns/net)" ]
}

outside_start() {
	start "$work/outside.log" unshare --net sleep infinity
	outside_pid=$started
	within 30 outside_exists && ip link add uplink type veth peer name eth0 netns "$outside_pid" &&
		ip address add "$MACHINE/24" dev uplink && ip link set uplink up &&
		outside ip address add "$OUTSIDE/24" dev eth0 && outside ip link set eth0 up &&
		outside sh -c 'echo 0 >/proc/sys/net/ipv4/icmp_ratelimit' && echo 1 >/proc/sys/net/ipv4/ip_forward
}

# ployz_start cluster_up|cluster_run
ployz_start() {
	[ "$side" = compose ] || "$1" --keep --gateway-address 0.0.0.0 --forward "$OUTSIDE:53"
}

machine_create() {
	outside_start || bail 'cannot create the network of the visitor'
	mount -t tmpfs tmpfs /dev/shm || bail 'cannot mount /dev/shm'
	ENGINE_IPTABLES=true engine_run_own engine_end dockerd --dns "$OUTSIDE" || bail "$engine_reason"
	at_end 'docker ps --quiet | xargs -r docker rm --force'
	[ "$side" = compose ] || cluster_choose
	gateway=0.0.0.0:80
	ployz_start cluster_up
}

# Stops the programs in the order of a shutdown, and discards what a machine keeps in memory.
machine_shut_down() {
	[ "$side" = compose ] || end_pid "$dev_pid" 90
	dockerd_pid=$(cat "$engine_own/pid")
	cat "/proc/$dockerd_pid/cmdline" >"$work/dockerd.arguments"
	kill -TERM "$dockerd_pid"
	within 90 gone "$dockerd_pid" || bail 'the engine does not stop'
	ip -brief link show type bridge | cut -d ' ' -f 1 | xargs -r -n 1 ip link delete
	nft flush ruleset
	mount -t tmpfs tmpfs /dev/shm
}

# Returns when the machine has opened its ports. It waits for no container and no daemon of Ployz.
machine_boot() {
	xargs -0 -a "$work/dockerd.arguments" setsid >>"$engine_own/log" 2>&1 </dev/null &
	within 90 engine_answers "$DOCKER_HOST" || bail "the engine does not start: $(tail "$engine_own/log")"
	ployz_start cluster_run
	[ "$side" = compose ] || within 30 listens "$MACHINE:80" || bail "the gateway does not start: $(tail "$work/dev.log")"
}
