#!/bin/sh
# test: long, 153 s; needs: clients
# Tests deploys on three machines that share one store, each with its own engine, bus, gateway and resolver. In each
# case a machine is killed in one phase of a deploy: either the machine that executes the deploy, or another.
#
#   ONLY='MACHINE/PHASE …'   only these cases
#   FAULTS=whole             each machine at each phase; otherwise a selection
. tests/lib/netns.sh
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/engine.sh
. tests/lib/beside.sh
. tests/lib/crash.sh

PHASES='open list plan lock prepare start query commit confirm clean unlock'
NO_ANSWER_S=25 # time after which an uncommitted deploy gives up on a machine
LEASE_S=30     # until the lease of a dead holder is free

export PLOYZ_FAILPOINT=$work/hold
mkdir "$PLOYZ_FAILPOINT"

# manifest VERSION: a different version replaces all instances.
manifest() {
	cat <<-END
	namespace: wide
	services:
	  web:
	    image: web:$1
	    replicas: 6
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [wide.test]}}]
	    ready: {http: {port: http}, interval: 200ms}
	    stop_grace: 1s
	END
}

# containers_at MACHINE: prints the names of its running containers.
containers_at() {
	DOCKER_HOST=unix://$work/$1/engine.sock engine_api GET /containers/json | grep -o '"Names":\["[^"]*"' | cut -d '"' -f 4 | sort
}

# serves_at MACHINE DEPLOY: whether its gateway uses only the instances of that deploy.
serves_at() {
	for _ in 1 2 3 4 5 6; do
		get_at "$1" wide.test | grep -q "$2\$" || return
	done
}

# An instance on a busy machine may be unready for a moment.
six_names_at() {
	[ "$(names_at "$1" web.wide.ployz.internal | grep -c .)" -eq 6 ]
}

all_containers() {
	for machine in $machines; do
		containers_at "$machine"
	done
}

# settled DEPLOY: whether only the six instances of that deploy run, and every gateway and resolver has them.
settled() {
	serving=$1
	[ "$(all_containers | grep -c "$1\$")" -eq 6 ] && [ "$(all_containers | wc -l)" -eq 6 ] ||
		wrong "containers: $(all_containers | tr '\n' ' ')"
	for machine in $machines; do
		serves_at "$machine" "$1" || wrong "the gateway of $machine answers $(get_at "$machine" wide.test)"
		within 30 six_names_at "$machine" ||
			wrong "the resolver of $machine answers $(names_at "$machine" web.wide.ployz.internal | tr '\n' ' ')"
	done
}

# deploy_at MACHINE FILE: deploys with the output in FILE, and sets $id.
deploy_at() {
	ctl_at "$1" deploy -f "$work/next.yaml" >"$2" 2>&1 </dev/null
	deployed=$?
	id=$(deploy_id "$2")
	return $deployed
}

next_manifest() {
	number=$((number + 1))
	manifest "$number" >"$work/next.yaml"
}

# --- a machine is killed

is_free() {
	deploy_at "$1" "$work/next.out"
	[ $? -ne 4 ]
}

# case_of MACHINE PHASE: m1 executes the deploy.
case_of() {
	before=$serving
	next_manifest
	: >"$PLOYZ_FAILPOINT/wide.$2"
	: >"$work/mid.out"
	ctl_at m1 deploy -f "$work/next.yaml" >"$work/mid.out" 2>&1 </dev/null &
	hand=$!
	end_later $hand
	within 20 held "$2" "$work/mid.out" || wrong "the rollout does not reach $2"
	mid=$(deploy_id "$work/mid.out")
	machine_kill "$1"
	rm -f "$PLOYZ_FAILPOINT/wide.$2"
	if [ "$1" = m1 ]; then
		end_pid "$hand"
		holder_died
	else
		within $((NO_ANSWER_S + 60)) gone "$hand" || wrong 'the deploy does not end'
		wait "$hand"
		other_died "$1" "$2" $?
	fi
	machine_back "$1"
	machine_record "$1" active
	next_manifest
	deploy_at m1 "$work/after.out" || wrong "with all machines the next deploy ends with $deployed"
	settled "$id"
	case_result "machine $1 dies at $2: $said" "$work/mid.out" "$work/next.out" "$work/after.out"
}

# Another machine can take the lease only after it has expired. These machines have no mesh, so none is ever lost, and
# only a drain frees the slots of the dead one.
holder_died() {
	(bus_url=$(url_of m2) && machine_record m1 draining)
	deploy_at m2 "$work/next.out"
	[ $deployed -eq 4 ] || wrong "the lease of the dead holder does not count: $deployed"
	grep -q "machine m1" "$work/next.out" || wrong 'the refusal does not name the holder'
	within $((LEASE_S + 15)) is_free m2 || wrong 'the lease does not become free'
	case $deployed in
	0 | 7) said='another one takes over' ;;
	*) wrong "the next deploy, on m2, ends with $deployed" ;;
	esac
	serves_at m2 "$id" || wrong "the gateway of m2 answers $(get_at m2 wide.test)"
}

# Before the plan, the machine's slots refuse the deploy. Before the commit, the deploy fails. After the commit, the clean-up stays
# pending.
other_died() {
	case $2:$3 in
	open:6 | list:6 | plan:6) said='the deploy is refused' expected=$before ;;
	confirm:7 | clean:7 | unlock:0) said='its clean-up stays pending' expected=$mid ;;
	lock:6 | prepare:6 | start:6 | query:6 | commit:6) said='the deploy fails' expected=$before ;;
	commit:7) said='the commit stands' expected=$mid ;;
	*)
		wrong "the deploy ended with $3"
		return
		;;
	esac
	grep -q "machine $1" "$work/mid.out" || [ "$2" = unlock ] || wrong "the deploy does not name $1"
	serves_at m1 "$expected" || wrong "the gateway of m1 answers $(get_at m1 wide.test), expected $expected"
}

# --- the tests

machines_start 3
number=0
next_manifest
run ctl_at m1 plan -f "$work/next.yaml"
is "$(printf '%s\n' "$out" | grep -c ' start on m[123]:')" 6 'the plan places six replicas'
for machine in $machines; do
	is "$(printf '%s\n' "$out" | grep -c " start on $machine:")" 2 "  two on $machine"
done
ok 'a deploy over three machines' deploy_at m1 "$work/first.out"
settled "$id"
case_result 'each runs its part, and every gateway and resolver serves all' "$work/first.out"
run deploy_at m2 "$work/again.out"
like "$(cat "$work/again.out")" 'nothing to change' 'the same from another machine changes nothing'

if [ -n "${ONLY-}" ]; then
	for one in $ONLY; do
		case_of "${one%/*}" "${one#*/}"
	done
elif [ "${FAULTS-}" = whole ]; then
	for phase in $PHASES; do
		for machine in m1 m2 m3; do
			case_of "$machine" "$phase"
		done
	done
else
	case_of m2 start
	case_of m3 clean
	case_of m1 commit
fi
done_testing
