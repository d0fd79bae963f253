# Machines that join a cluster. Each is a network namespace with its own /run, and a bridge connects their interfaces.
# Sourced after tests/lib/second.sh by a test that calls `apart`.

ip link add br0 type bridge
ip link set br0 up
# card N [PID]: creates the network interface of machine N in the namespace of PID.
card() {
	ip link add "port$1" type veth peer name eth0 ${2:+netns "$2"}
	ip link set "port$1" master br0 up
}
# machine_new N: creates a machine that is not a member of any cluster.
machine_new() {
	start "$work/$1.log" unshare --net --mount sh -c 'mount -t tmpfs tmpfs /run && echo ready && exec sleep 1000'
	eval "pid_$1=$started"
	within 30 grep -q ready "$work/$1.log" || bail "no machine $1: $(cat "$work/$1.log")"
	card "$1" "$started"
	at "$1" ip addr add "10.9.0.$1/24" dev eth0
	at "$1" ip link set eth0 up
	at "$1" ip link set lo up
	mkdir "$work/$1"
	cat >"$work/$1/ployz.conf" <<-END
	bus = nats://127.0.0.1:10422
	store-listen = 127.0.0.1:10424
	credentials = $work/$1/etc/credentials
	run = $work/$1/run
	state = $work/$1/lib/meshd
	bus-data = $work/$1/bus
	store-data = $work/$1/store
	END
}
# at N COMMAND…: runs the command on machine N.
at() {
	eval "at_pid=\$pid_$1"
	shift
	nsenter -t "$at_pid" -n -m "$@"
}
# joining N TOKEN [OPTION…]
joining() {
	joining_at=$1 joining_token=$2
	shift 2
	printf '%s\n' "$joining_token" | at "$joining_at" ployzctl join --config "$work/$joining_at/ployz.conf" "$@" -
}
join() {
	run joining "$@"
}
# invite: prints a token. On a busy machine the store may not answer in time.
invite() {
	within 60 sh -c 'ployzctl --context "$1/operator.conf" machine invite --keep-store >"$1/invited" 2>"$1/invite.err"' sh "$work" &&
		cat "$work/invited"
	rm -f "$work/invited"
}
# left N: lists the remains of a join on machine N.
left() {
	find "$work/$1" -mindepth 1 ! -name ployz.conf
	at "$1" ip -o link show | grep -v ' \(lo\|eth0@[^ ]*\):'
	at "$1" ls /run | grep -vx mount
	pgrep -f "[n]ats-server -c $work/$1/run/join|[w]ireguard-go -f ployz-join"
}

# first_begin: starts the first machine, with a cluster and a mesh.
first_begin() {
	card 1
	ip addr add 10.9.0.1/24 dev eth0
	ip link set eth0 up
	wireguard_start "$work/wireguard.log" || bail "no WireGuard here: $(cat "$work/wireguard.log")"
	echo 'wireguard = auto' >>"$work/ployz.conf"
	cluster_begin
	store_reloads
	ok 'a cluster' within 20 says ': ready'
	cp "$credentials/operator.conf" "$work/operator.conf"
	printf 'bus = %s\nmachine = %s\n' "$url" "$machine" >>"$work/operator.conf"
}
# machine_start N: starts the machine's programs, as its units would after the join.
machine_start() {
	eval "at_pid=\$pid_$1"
	start "$work/$1/wireguard.log" nsenter -t "$at_pid" -n -m wireguard-go -f "$device"
	within 30 wireguard_answers "$device" at "$1"
	run at "$1" meshd --config "$work/$1/ployz.conf" --prepare
	start "$work/$1/nats.log" nsenter -t "$at_pid" -n -m nats-server -c "$work/$1/run/nats.conf"
	start "$work/$1/nats-reloads.log" tests/lib/reloads "$work/$1/run/nats.conf" "$started"
	start "$work/$1/meshd.log" nsenter -t "$at_pid" -n -m meshd --config "$work/$1/ployz.conf"
}
machine_says() {
	grep -Eq -e "$2" "$work/$1/meshd.log"
}
id_of() {
	cat "$work/$1/etc/credentials/machine"
}
# member N FIELD: prints a field of the member record of machine N.
member() {
	as operator last PLOYZ_INTENT "ployz.v1.intent.member.$(id_of "$1")" | sed -n "s/.*\"$2\":\"\([^\"]*\)\".*/\1/p"
}
is_active() {
	[ "$(member "$1" life_cycle)" = active ]
}
overlay_of() {
	at "$1" ip -6 -o addr show dev "$device" scope global | awk '{ sub("/.*", "", $4); print $4 }'
}
