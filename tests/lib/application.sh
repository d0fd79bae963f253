# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and tests/lib/lab.sh set the variables
# The functions with which tests/cluster/feeds, tests/cluster/blog and tests/cluster/desk run an example on three machines with real engines.
# Sourced after tests/lib/apart.sh.

# A machine that cannot run such a test fails it.
skip_all() {
	bail "cannot run the application: $1"
}

need_machines() {
	need_wireguard
	command -v dockerd >/dev/null || skip_all 'dockerd is not installed'
}

machines_start() {
	# shellcheck disable=SC2034 # lab_start reads them
	{
		lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
		lab_store=             # the store runs on all three machines
	}
	lab_start 3
}

# Stops the machines, and prints the plan.
machines_end() {
	end_pid "$lab_pid" 100
	sanitizers_said && fail 'no sanitizer has reported an error'
	rm -f "$work"/sanitizer.*
	echo "1..$tap_count"
}

# steps_run DIRECTORY: sources its files in the order of their names, and counts them in $steps and $failed_steps. If
# $STEPS has names, such as `rebuild` for 20-rebuild.sh, only the first step and these run.
steps_run() {
	for step_name in ${STEPS-}; do
		ls "$1"/??-"$step_name.sh" >/dev/null || bail "cannot run the step $step_name: it is not in $1"
	done
	steps=0 failed_steps=0
	for step in "$1"/*.sh; do
		step_name=$(basename "$step" .sh)
		[ "$steps" -eq 0 ] || is_selected "${step_name#*-}" || continue
		echo "# $step_name.sh"
		failed_before=$tap_failed
		# shellcheck source=/dev/null
		. "$step"
		steps=$((steps + 1))
		[ "$tap_failed" -eq "$failed_before" ] || failed_steps=$((failed_steps + 1))
	done
}

is_selected() { # is_selected STEP
	[ -z "${STEPS-}" ] || echo "$STEPS" | tr ' ' '\n' | grep -qxF "$1"
}

has_no_problems() {
	for member in $members; do
		[ "$(problems_of "$member")" = none ] || return
	done
}

in_project() (
	cd "$project" && "$@"
)

# containers NAMESPACE: prints `SERVICE CONTAINER` for each instance.
containers() {
	on "$observer" --json ps "$1" | jq -r '"\(.service) \(.container)"' | sort
}

# replaced_since FILE NAMESPACE: prints the services with a container that is not in this output of `containers`.
replaced_since() {
	containers "$2" | comm -13 "$1" - | cut -d ' ' -f 1 | uniq | xargs
}

# http MACHINE PATH [OPTION…]: sends a request for $HOST to the machine's gateway, and fails unless the response is a
# success.
http() {
	http_url=http://$(address "$1")$2
	shift 2
	curl -sS --fail-with-body --noproxy '*' --max-time 30 -H "Host: $HOST" "$@" "$http_url"
}

# Stops the readers $load_pids, which print to $work/load.MACHINE, and the writers $writer_pids, which print a line for
# each request to $work/writer.*. Sets $sent and $unanswered to the number of their requests, and of those that failed.
clients_stop() {
	: >"$work/stop"
	# shellcheck disable=SC2086 # lists of pids
	{
		kill -TERM $load_pids
		wait $load_pids $writer_pids
	}
	sent=$(cat "$work"/writer.* | wc -l)
	unanswered=$(cat "$work"/writer.* | grep -vcx good)
	for member in $members; do
		counts=$(sed -n 's/^requests \([1-9][0-9]*\) good \([0-9]*\) .*/\1 \2/p' "$work/load.$member")
		[ -n "$counts" ] || bail "no request was sent to $member: $(cat "$work/load.$member")"
		sent=$((sent + ${counts% *}))
		unanswered=$((unanswered + ${counts% *} - ${counts#* }))
	done
}
