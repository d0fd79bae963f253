#!/bin/sh
# test: long, 646 s; needs: compose
# Runs the projects in tests/cluster/compose/behaviour under Compose, and then under Ployz on the same engine, through a deploy,
# a change, a crash, and a stall and a restart of the engine. Compares what clients and `exec` observe after each of these phases.
# PROJECTS selects some projects. behaviour-steps.sh describes the file `steps` of a project.
# shellcheck disable=SC2030,SC2031 # `each` sets $project and $seen for the functions that it calls
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/cluster/compose/behaviour-steps.sh

PHASES='deploy change crash restart'
WORKERS=6
STALL_S=12 # longer than the failed checks that would make a service of health-checks unhealthy
SETTLE_S=${SETTLE_S:-120}

sources=$PWD/tests/cluster/compose/behaviour
projects=${PROJECTS:-$(ls "$sources")}
compose=$BUILD/compose/docker-compose
results=$work/results
[ -x "$compose" ] || bail "run: tests/setup/compose $BUILD/compose"
export DOCKER_CONFIG="$work/docker" PLOYZ_DIR="$cluster_dir"

# --- the machine, and a second one that has the clients

has_own_network() {
	[ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]
}

outside_start() {
	mkdir "$work/outside" && echo outside >"$work/outside/index.html"
	start "$work/outside.log" unshare --net busybox httpd -f -p 0.0.0.0:8080 -h "$work/outside"
	outside_pid=$started
	within 30 has_own_network "$outside_pid" &&
		ip link add uplink type veth peer name eth0 netns "$outside_pid" &&
		ip address add "$MACHINE/24" dev uplink && ip link set uplink up &&
		outside ip address add "$OUTSIDE/24" dev eth0 && outside ip link set eth0 up &&
		echo 1 >/proc/sys/net/ipv4/ip_forward && within 30 listens "$OUTSIDE:8080"
}

# Stops dockerd, which stops every container, and starts it with the same arguments.
engine_restart() {
	dockerd_pid=$(cat "$engine_own/pid")
	cat "/proc/$dockerd_pid/cmdline" >"$work/dockerd.arguments"
	kill -TERM "$dockerd_pid" && within 180 gone "$dockerd_pid" || return
	xargs -0 -a "$work/dockerd.arguments" setsid >>"$engine_own/log" 2>&1 </dev/null &
	within 180 engine_answers "$DOCKER_HOST"
}

# --- the phases

# each FUNCTION PROJECT…: calls the function in the directory of each project, several at a time. A worker claims a
# project by creating a directory.
each() {
	each_function=$1 claims=$(mktemp -d "$work/claims.XXXXXX") workers=
	shift
	for _ in $(seq "$WORKERS"); do
		for project; do
			mkdir "$claims/$project" 2>/dev/null || continue
			(seen=$results/$project/$phase && mkdir -p "$seen" && cd "$copies/$project" && "$each_function")
		done </dev/null &
		workers="$workers $!"
	done
	# shellcheck disable=SC2086 # a list of pids
	wait $workers
}

bring_up() {
	if [ "$side" = compose ]; then
		"$compose" up --detach --build
	else
		ployzctl convert 2>>"$results/$project/printed" >/dev/null && ployzctl deploy --build
	fi
}

act() {
	exec >"$seen/$side.log" 2>&1
	[ "$phase" = crash ] || echo succeeded >"$seen/outcome.expected"
	steps "$phase" || : >"$seen/$side.failed"
	[ "$phase" != crash ] || return 0
	outcome=succeeded
	bring_up || outcome=failed
	echo "$outcome" >"$seen/outcome.$side"
}

observe() {
	steps observe
	if [ -z "$(objections "$seen" "$side")" ]; then
		: >"$seen/$side.settled"
	fi
}

observe_stalled() {
	steps stall
}

# shellcheck disable=SC2086 # a list of names
engine_stall() {
	kill -STOP "$(cat "$engine_own/pid")" || return
	sleep $STALL_S
	each observe_stalled $projects
	kill -CONT "$(cat "$engine_own/pid")"
}

unsettled() {
	for project in $projects; do
		[ -e "$results/$project/$phase/$side.settled" ] || echo "$project"
	done
}

settles() {
	# shellcheck disable=SC2046 # a list of names
	each observe $(unsettled)
	[ -z "$(unsettled)" ] || { sleep 1 && false; }
}

# The observations that count are made after all projects have settled, so that a passing state is not taken for the result.
# shellcheck disable=SC2086 # lists of names
run_side() {
	side=$1 copies=$ENGINE_TMPDIR/$1 version=v1
	export STORAGE="$ENGINE_TMPDIR/$1-storage"
	cp -r "$sources" "$copies"
	for phase in $PHASES; do
		began=$(uptime_s)
		[ "$phase" != change ] || version=v2
		if [ "$phase" = restart ]; then
			engine_stall || bail 'cannot suspend the engine'
			engine_restart || bail "the engine does not restart: $(tail "$engine_own/log")"
		else
			each act $projects
		fi
		happens "$SETTLE_S" settles
		each observe $projects
		diag "$side, $phase: $(($(uptime_s) - began)) s"
		[ "$side" = compose ] || report
	done
}

take_down() {
	"$compose" down >"$seen/down.log" 2>&1
}

report() {
	for project in $projects; do
		seen=$results/$project/$phase
		found=$(objections "$seen" ployz)
		for by in compose ployz; do
			[ ! -e "$seen/$by.failed" ] || found="$found
a step of the $phase has failed under $by"
		done
		if [ -n "$found" ]; then
			fail "$project after the $phase" "$found"
			diag "$(tail -n 12 "$seen"/*.log 2>/dev/null)"
			continue
		fi
		pass "$project after the $phase"
		for declared in "$seen"/*.differs; do
			[ ! -e "$declared" ] || diag "$(describe "${declared%.*}")"
		done
	done
}

# --- the comparison itself

# judged COMMAND COMMAND [ARGUMENT…]: prints the objections to one observation, which runs the first command under Compose
# and the second under Ployz. The arguments declare a difference.
judged() (
	phase=deploy action=observe seen=$(mktemp -d "$work/judged.XXXXXX")/deploy
	mkdir "$seen"
	echo 'note: the colour differs' >"$seen/../printed"
	side=compose && see colour '.*' sh -c "$1"
	side=ployz && see colour '.*' sh -c "$2"
	[ $# -eq 2 ] || differs colour deploy "$3" "$4"
	objections "$seen" ployz
)

is "$(judged 'echo red' 'echo red')$(judged 'echo red' 'echo blue' blue 'colour differs')" '' \
	'the comparison accepts the same output, and a difference that convert has printed'
like "$(judged 'echo red' 'echo blue')" 'is not declared' 'it refuses another difference'
like "$(judged 'echo red' 'echo blue' blue 'size differs')" 'convert has not printed' 'one that convert has not printed'
like "$(judged 'echo red' 'echo red' '.*' 'colour differs')" 'does not occur' 'one that does not occur'
like "$(judged 'echo red' 'echo green' blue 'colour differs')" 'does not occur' 'one with another value'
like "$(judged 'echo red; false' 'echo red; false')" 'Compose must show' 'two equal failures'
like "$(judged true true)" 'Compose must show' 'and two empty outputs'

# --- the projects

# A deploy is refused if agentd and the engine do not answer within 2 s.
need_priority
outside_start || bail 'cannot create the network of the clients'
# The default pool has only 31 networks.
ENGINE_IPTABLES=true engine_run_own engine_end dockerd --default-address-pool base=172.20.0.0/16,size=24 --dns "$OUTSIDE" ||
	bail "$engine_reason"
tests/cluster/compose/behaviour-image "$ENGINE_TMPDIR/box" >"$work/out" 2>&1 || bail "cannot build the image: $(cat "$work/out")"
diag "$("$compose" version), Docker $(docker version --format '{{.Server.Version}}')"

run_side compose
# shellcheck disable=SC2086 # a list of names
each take_down $projects
docker images --format '{{.Repository}}:{{.Tag}}' | grep -vx -e box:1 -e '<none>:<none>' | xargs -r docker rmi >/dev/null
docker volume ls --quiet | xargs -r docker volume rm >/dev/null
is "$(docker ps --all --quiet)$(docker volume ls --quiet)" '' 'Compose leaves nothing for Ployz to use'

cluster_choose
gateway=0.0.0.0:80
cluster_up --gateway-address 0.0.0.0 --forward "$OUTSIDE:53"
run_side ployz
done_testing
