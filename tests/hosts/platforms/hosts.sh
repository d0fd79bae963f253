# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# Labs whose machines have different engines, and the cases that every kind of host must pass. Sourced by a test that
# has called `apart`.
. tests/cluster/volumes/service.sh

NEWEST=$(tests/setup/tree programs sid) && DEBIAN_12=$(tests/setup/tree machine 12) || bail 'cannot make the trees'
export NEWEST DEBIAN_12

# hosts_start 'KIND…' [OPTION…]: starts a lab with these engines; tests/hosts/engine lists the kinds.
hosts_start() {
	export ENGINES="$1"
	shift
	lab_start "$(echo "$ENGINES" | wc -w)" --engine "$PWD/tests/hosts/engine" --forward none "$@"
	within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
	watch_start
	for member in $members; do
		diag "$member: $(at "$member" engine_api GET /version | grep -o '"Name":"[^"]*","Version":"[^"]*"' | head -n 1)"
	done
}

at() { # at MACHINE FUNCTION…: runs a function of tests/lib/engine.sh on that machine's engine.
	DOCKER_HOST=unix://$lab/$1/run/docker.sock
	shift
	"$@"
}

refuses() { # refuses COMMAND…
	! "$@" >"$work/output" 2>&1 </dev/null || wrong "$* succeeded: $(cat "$work/output")"
}

prints() { # prints REGEX: the last command's output matches.
	grep -Eq -e "$1" "$work/output" || wrong "expected '$1' in: $(cat "$work/output")"
}

healthy() {
	happens 40 ctl doctor || should ctl doctor
}

fetch() { # fetch MACHINE HOST [PATH]: asks the gateway of that machine.
	curl -fsS --max-time 5 -H "Host: $2" "http://$(address "$1")${3:-/}"
}

# web NAMESPACE IMAGE MACHINES [SETTING…]: writes $work/NAMESPACE.yaml, with one instance on each of the machines.
web() {
	{
		echo "namespace: $1"
		echo "services: {web: {image: '$2', replicas: $(echo "$3" | wc -w), placement: {machines: [$3]},"
		echo "  command: [/bin/testsvc], ports: {http: {port: 8080}}, stop_grace: 100ms, ${4:+$4,}"
		echo "  routes: [{http: {port: http, hosts: [$1.test]}}${5:+, $5}], ready: {http: {port: http, path: /health}, interval: 200ms}}}"
	} >"$work/$1.yaml"
}

# changes_nothing FILE: whichever machine plans.
changes_nothing() {
	for member in $members; do
		should on "$member" deploy -f "$1"
		prints 'nothing to change$'
	done
}

# --- the cases

example_session() {
	should env DOCKER_HOST="unix://$lab/m1/run/docker.sock" examples/image
	should ctl deploy -f examples/compose.yaml
	should ctl ps hello
	[ "$(grep -c ' ready ' "$work/output")" = 4 ] || wrong "not all are ready: $(cat "$work/output")"
	for member in $members $members; do
		should fetch "$member" hello.localhost
		prints '^Greetings from '
	done
	healthy
	case_result "$1: the example's session"
	changes_nothing examples/compose.yaml
	should ctl ns rm hello --yes
	case_result "$1: an unchanged manifest changes nothing"
}

# Each machine builds an image, which a deploy copies to all others.
copy_images() {
	for builder in $members; do
		should at "$builder" engine_image "localhost/from-$builder:1" "built on $builder"
		web "from-$builder" "localhost/from-$builder:1" "$(others "$builder" | sed 's/ /, /g')"
		should ctl deploy -f "$work/from-$builder.yaml"
		prints "copying localhost/from-$builder:1 from machine $builder"
		for member in $(others "$builder"); do
			should fetch "$member" "from-$builder.test" /file/etc/version
			prints "built on $builder"
		done
		changes_nothing "$work/from-$builder.yaml"
		case_result "$1: an image is copied from $builder"
	done
}

move_volume() {
	image=localhost/from-m1:1
	journal_manifest data m1 | journal_deploy data
	writer_start data
	judge_serves data 30
	ballast data 1024
	has_owner
	case_result "$1: a volume gets its owner"
	journal_manifest data 'm1, m2' | journal_deploy data
	migrates data m2
	has_owner
	writer_stop data
	healthy
	case_result "$1: a volume moves to m2"
}

has_owner() {
	should stat -c '%u:%g %a' "$(data_dir "$(live data)")"
	prints '^1234:5678 750$'
	should cat "$lab"/m?/log/agentd.log
	! grep 'cannot check the owner' "$work/output" >&2 || wrong 'the owner was not read back'
}

every_case() { # every_case NAME
	example_session "$1"
	copy_images "$1"
	move_volume "$1"
}
