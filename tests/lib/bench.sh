# Shared functions of the benchmarks: a private network namespace, statistics and a description of the machine. Sourced
# before tests/lib/fixture.sh, because the script is executed again in the new namespace.

# bench_apart PROGRAM [ARGUMENTS…]: executes the program again in an empty network namespace, which is destroyed when
# its last process exits. The host's links, rules and ports are neither visible nor changed, and an engine may create
# any bridge.
bench_apart() {
	[ -z "${BENCH_APART-}" ] || { ip link set lo up && return; }
	if [ "$(id -u)" -ne 0 ]; then
		echo "$1: only root can measure with a container engine" >&2
		exit 1
	fi
	BENCH_APART=yes exec unshare --net "$@"
}

# Prints the rounded median of the numbers on standard input; for an even count, the lower of the two middle values.
median() {
	sort -g | awk '{ n[NR] = $1 } END { if (NR) printf "%.0f\n", n[int((NR + 1) / 2)] }'
}

# field NAME: prints the value after the word NAME on a line of standard input.
field() {
	awk -v name="$1" '{ for (i = 1; i < NF; i++) if ($i == name) { print $(i + 1); exit } }'
}

bench_machine() {
	printf '%s, %s CPUs, Linux %s\n' "$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)" "$(nproc)" \
		"$(uname -r)"
}

# tests/bench/release sets COMPARED to a directory of programs. A benchmark then runs these, measures only what is
# compared, and ends with a line of NAME=INTEGER, for which less is better.
bench_programs() {
	[ -n "${COMPARED-}" ] || return 0
	PATH=$COMPARED:$PATH
	ployzctl dev --help | grep -q -e --keep-store || lab_store=
}

# bench_cluster: starts $MACHINES machines, each with its own engine. Sets $members (their names), $gateways and
# $sockets (the engines' sockets, joined by commas). $gateway and $DOCKER_HOST refer to the first machine, which has the
# image $image. Requires tap.sh, fixture.sh, engine.sh and cluster.sh; with several machines the script must call
# `apart`.
bench_cluster() {
	if [ "$MACHINES" -eq 1 ]; then
		engine_start_own || bench_fail "$engine_reason"
		cluster_start
		members=m1 gateways=$gateway sockets=${DOCKER_HOST#unix://}
	else
		# The engine queries a registry for the image of each Swarm task. Without a resolver, that query fails
		# at once.
		echo 'nameserver 127.0.0.1' >"$work/resolv.conf"
		[ ! -e /etc/resolv.conf ] || mount --bind "$work/resolv.conf" /etc/resolv.conf
		. tests/lib/lab.sh
		lab_start "$MACHINES"
		gateway=$(address m1):80 gateways='' sockets=''
		for member in $members; do
			gateways="$gateways $(address "$member"):80"
			sockets=$sockets${sockets:+,}$lab/$member/run/docker.sock
		done
	fi
	DOCKER_HOST=unix://${sockets%%,*}
	export DOCKER_HOST
	image=plt-bench:v1
	engine_image "$image" || bench_fail 'the engine takes no image'
}

# at_each COMMAND…: runs the command once for the engine of each machine.
at_each() {
	at_first=$DOCKER_HOST
	for at_socket in $(echo "$sockets" | tr , ' '); do
		DOCKER_HOST=unix://$at_socket
		"$@" || return
	done
	DOCKER_HOST=$at_first
}

# twin_make MANIFEST NAMESPACE: deploys the manifest and writes the container's creation request to $work/twin.json,
# with renamed labels. With that file, an identical container can be created directly through the engine.
twin_make() {
	ctl deploy -f "$1" >"$work/twin.log" 2>&1 || bench_fail "$(cat "$work/twin.log")"
	engine_api GET "/containers/$(containers "$2" | head -n 1)/json" | perl -MJSON::PP -0777 -e '
		my $seen = decode_json(<STDIN>);
		my %body = %{ $seen->{Config} };
		my $labels = delete $body{Labels};
		delete $body{Hostname};
		$body{Labels}{s/^ployz/twin/r} = $labels->{$_} for keys %$labels;
		$body{HostConfig} = $seen->{HostConfig};
		# This file is deleted when the instance is removed.
		$_->{Source} = $_->{Target} for grep { $_->{Target} eq "/etc/resolv.conf" } @{ $body{HostConfig}{Mounts} };
		$body{NetworkingConfig}{EndpointsConfig}{$_} = {} for keys %{ $seen->{NetworkSettings}{Networks} };
		print encode_json(\%body)' >"$work/twin.json" || bench_fail 'its container cannot be read'
	ctl ns rm --yes "$2" >"$work/twin.log" 2>&1 || bench_fail "$(cat "$work/twin.log")"
}

no_containers() {
	[ -z "$(engine_containers "$@")" ]
}

# Removes the twin containers from the engine at $DOCKER_HOST.
twins_rm() {
	for twin in $(engine_containers twin.service=web); do
		engine_api DELETE "/containers/$twin?force=1&v=1" >/dev/null &
	done
	within 60 no_containers twin.service=web || bench_fail 'the engine does not remove its containers'
}

# A failed measurement ends the benchmark without a result.
bench_fail() {
	echo "$*" >&2
	exit 1
}

# percentile P: prints the percentile of the numbers on standard input, by nearest rank.
percentile() {
	sort -g | awk -v p="$1" '{ n[NR] = $1 } END { if (NR) print n[int((NR * p + 99) / 100)] }'
}

boot_ms() {
	read -r up _ </proc/uptime
	echo "${up%.*}${up#*.}0"
}

# at_most WHAT VALUE LIMIT: reports a value above the limit, and makes `bench_end FIGURES…` fail. at_least does so for
# a value below it. A short form (tests/cluster/bench) sets NO_LIMITS, which turns both off, because times and sizes
# mean nothing in a small run beside other tests.
at_most() {
	[ -n "${NO_LIMITS-}" ] || bench_ordered "$2" "$3" || bench_miss "$1 is $2, and $3 is allowed"
}
at_least() {
	[ -n "${NO_LIMITS-}" ] || bench_ordered "$3" "$2" || bench_miss "$1 is $2, and $3 is required"
}
# expect_none WHAT COUNT: the same for a count of wrong results, such as lost writes. It also applies in a short form.
expect_none() {
	[ "$2" = 0 ] || bench_miss "$1 is $2, and 0 is allowed"
}
bench_miss() {
	echo "missed: $1"
	bench_missed=yes
}
bench_ordered() { # bench_ordered LOW HIGH: false also if one is no number.
	awk -v low="$1" -v high="$2" 'BEGIN { exit !(low " " high ~ /^-?[0-9.]+ -?[0-9.]+$/ && low + 0 <= high + 0) }'
}
bench_end() {
	echo "$*"
	[ -z "${bench_missed-}" ]
	exit
}

# Benchmarks time their waits.
within_slow_pause=0.1
