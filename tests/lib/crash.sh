# Shared functions of the cluster's fault tests: timing in centiseconds, the problems of a case, and the state of a
# namespace in the log. Sourced after fixture.sh, engine.sh and cluster.sh.

# soon CENTISECONDS COMMAND…: like `within`, with the finer resolution that measurements need.
soon() {
	local soon_deadline
	soon_deadline=$(($(centiseconds) + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		[ "$(centiseconds)" -lt "$soon_deadline" ] || return 1
		sleep 0.02
	done
}

# stretched CENTISECONDS: scales a duration by the current load of the machine. The factor is the slowdown of a
# computation that needs 0.1 s of CPU time.
stretched() {
	perl -MTime::HiRes=clock_gettime,CLOCK_MONOTONIC,CLOCK_PROCESS_CPUTIME_ID -e '
		sub cpu { clock_gettime(CLOCK_PROCESS_CPUTIME_ID) }
		sub now { clock_gettime(CLOCK_MONOTONIC) }
		my ($now, $cpu) = (now(), cpu());
		1 while cpu() - $cpu < 0.1;
		printf "%d\n", $ARGV[0] * (now() - $now) / (cpu() - $cpu)' "$1"
}

# in_time CENTISECONDS LIMIT
in_time() {
	[ "$1" -le "$2" ] || [ "$1" -le "$(stretched "$2")" ]
}

seconds() {
	printf '%d.%02d s' $(($1 / 100)) $(($1 % 100))
}

# wrong TEXT…: records a problem of the current case. case_result NAME reports the case with its problems and the given
# files.
problems=
wrong() {
	problems="$problems
$*"
}

# should COMMAND…: records a problem of the case unless the command succeeds. Its output is in $work/output.
should() {
	"$@" >"$work/output" 2>&1 </dev/null || wrong "$* ended with $?: $(cat "$work/output")"
}

case_result() {
	case_name=$1
	shift
	if [ -z "$problems" ]; then
		pass "$case_name"
	else
		fail "$case_name" "$problems
$(for case_file; do printf -- '--- %s\n' "${case_file##*/}"; tail -n 40 "$case_file"; done)"
	fi
	problems=
}

# show_head NAMESPACE: reads the head from the store into $work/head-NAMESPACE. While the store elects a leader,
# ployzctl reads the local mirrors, which may be behind.
show_head() {
	ctl --json ns show "$1" >"$work/head-$1" 2>&1 && ! grep -q 'local mirror' "$work/head-$1"
}

# read_head NAMESPACE: sets $head, $revision and $head_deploy.
read_head() {
	within 20 show_head "$1" || wrong "cannot read the head of $1: $(cat "$work/head-$1")"
	head=$(sed 's/,"earlier":\[[^]]*\]//' "$work/head-$1")
	revision=$(printf '%s\n' "$head" | grep -o '"revision":[0-9]*' | head -n 1 | cut -d : -f 2)
	head_deploy=$(printf '%s\n' "$head" | sed 's/.*"revision":[0-9]*,//' | grep -o '"deploy":"[^"]*"' | head -n 1 | cut -d '"' -f 4)
}

# deploy_id FILE: the id of the deploy whose output is in FILE.
deploy_id() {
	sed -n 's/^deploy \([a-z0-9]*\)$/\1/p' "$1" | head -n 1
}

# held PHASE FILE: whether the rollout whose output is in FILE is waiting before that phase.
held() {
	grep -q "waiting before phase $1\$" "$2"
}

# of_deploy NAMESPACE SERVICE DEPLOY: prints the containers that the deploy created.
of_deploy() {
	engine_containers "ployz.machine=$(cat "$cluster_dir/etc/credentials/machine")" "ployz.namespace=$1" \
		"ployz.service=$2" "ployz.deploy=$3"
}

# all_run CONTAINER…: whether all these containers are running.
all_run() {
	[ $# -gt 0 ] && [ "$(life "$@" | grep -c ' true ')" -eq $# ]
}

# outcome_agrees DEPLOY COMMITTED: checks that `deploy attach` reports the outcome that the log has; COMMITTED is yes or
# no.
outcome_agrees() {
	[ -n "$1" ] || return 0
	ctl deploy attach "$1" >"$work/attach.out" 2>&1
	attached=$?
	case $2:$attached in
	yes:0 | yes:7 | no:4 | no:5 | no:6 | no:8) ;;
	# The deploy ended before its record was written.
	no:1) grep -q 'NOT_FOUND\|cannot attach' "$work/attach.out" || wrong "attach: $(cat "$work/attach.out")" ;;
	*) wrong "committed: $2, and attach ends with $attached:
$(cat "$work/attach.out")" ;;
	esac
}

outcome_text() {
	case $1 in
	dead) echo 'died' ;;
	0) echo 'was done' ;;
	6) echo 'failed' ;;
	7) echo 'left its clean-up pending' ;;
	8) echo 'failed without a store' ;;
	9) echo 'ended as unknown' ;;
	*) echo "ended with $1" ;;
	esac
}

# ctl_start FILE ARGUMENT…: starts ployzctl in the background. Its output and a final `exit CODE` are written to FILE,
# and its pid to FILE.pid.
ctl_start() {
	ctl_file=$1
	shift
	: >"$ctl_file"
	sh -c 'pid=$1; shift; "$@" & echo $! >"$pid"; wait $!; echo "exit $?"' sh "$ctl_file.pid" \
		ployzctl --dir "$cluster_dir" "$@" >>"$ctl_file" 2>&1 </dev/null &
	end_later $!
}

ctl_ended() {
	grep -q '^exit ' "$1"
}

ctl_code() {
	sed -n 's/^exit //p' "$1"
}
