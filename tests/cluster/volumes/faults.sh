# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# The faults that meet a copy of a volume, and the means to run one case for each step at the same time. Sourced after
# tests/cluster/volumes/service.sh. The test defines select_step, failpoint and resumes_alone.

# The size of a pass that is interrupted, and the part of it that arrives before the fault.
PASS_KB=4096
STALL_KB=2048
# Longer than a lease and a lock last.
OUTAGE_S=35
# For a command to end, and for a service to return.
RECOVERY_S=180

# --- faults

kill_program() { # kill_program MACHINE NAME: `ployzctl dev` starts it again.
	inside "$1" kill -KILL "$(cat "$lab/$1/run/$2.pid")" || bail "cannot kill $2 on $1"
}

descendants() { # descendants PID
	for child in $(pgrep -P "$1"); do
		echo "$child"
		descendants "$child"
	done
}

# Kills the helper's listener and the process of every job, but not rsync, which the helper must not leave behind.
kill_helper() { # kill_helper MACHINE
	helpers=$(for pid in $(descendants "$(boot_pid "$1")"); do
		! grep -sqx ployz-volume "/proc/$pid/comm" || echo "$pid"
	done)
	[ -n "$helpers" ] || bail "no helper runs on $1"
	# shellcheck disable=SC2086 # a list of pids
	kill -KILL $helpers 2>/dev/null
}

kill_client() {
	kill -KILL "$(cat "$out.pid")"
}

break_lease() {
	ctl lease break "$ns" --yes >"$spaces/$ns/fault.out" 2>&1 || wrong "lease break: $(cat "$spaces/$ns/fault.out")"
}

# `deploy cancel` may wait for the outcome, which the failpoint delays.
cancel() {
	ctl_start "$spaces/$ns/fault.out" deploy cancel "$(deploy_id "$out")"
	happens 3 ctl_ended "$spaces/$ns/fault.out" || true
}

# stall_streams MACHINE: it drops the packets of each incoming stream after its first part, until release_streams
# MACHINE. Unlike --rate, this also holds a final pass. The source port excludes the bus: conntrack takes the server for
# the origin of a connection that it first sees in the middle.
stall_streams() {
	inside "$1" nft "add table inet stall; add chain inet stall in { type filter hook input priority 0; };
		add rule inet stall in ct direction original tcp sport >= 32768 tcp dport >= 32768 ct original bytes > $((STALL_KB * 1024)) drop" ||
		bail "cannot add a packet filter on $1"
}

release_streams() {
	[ -z "$(boot_pid "$1")" ] || inside "$1" nft delete table inet stall
}

inject() {
	case $the_fault in
	source-agentd) kill_program "$source" agentd ;;
	target-agentd) kill_program "$target" agentd ;;
	source-helper) kill_helper "$source" ;;
	target-helper) kill_helper "$target" ;;
	leased) kill_program "$through" leased ;;
	leased-and-client) each kill_client && kill_program "$through" leased ;;
	store) kill_program "$store" store ;;
	store-machine) fault kill "$store" ;;
	source-machine) power_cut "$source" ;;
	target-machine | leading-target) power_cut "$target" ;;
	link) fault cut "$source" "$target" ;;
	source-cut) fault cut "$source" ;;
	target-cut) fault cut "$target" ;;
	full) disk_fill "$target" ;;
	lease) each break_lease ;;
	cancel) each cancel ;;
	esac
}

# Ends a lasting fault, after the commands have ended. They cannot end without the store, so its outage is timed.
repair() {
	case $the_fault in
	store-machine) sleep "$OUTAGE_S" && fault start "$store" ;;
	esac
	each ends
	case $the_fault in
	target-machine | leading-target | link | target-cut | full) each resumes_alone ;;
	esac
	case $the_fault in
	source-machine) fault start "$source" ;;
	target-machine | leading-target) fault start "$target" ;;
	link | source-cut | target-cut) fault heal ;;
	full) disk_free "$target" ;;
	esac
	within "$RECOVERY_S" all_answer || bail "machines do not answer after $the_fault: $(cat "$work/answer")"
}

# --- cases

# each FUNCTION: calls it for every step of this round in parallel, and keeps the problems that it records.
each() {
	each_pids=
	for step in $steps; do
		(
			select_step "$step"
			"$1"
			[ -z "$problems" ] || echo "$problems" >>"$spaces/$ns/problems"
		) &
		each_pids="$each_pids $!"
	done
	# shellcheck disable=SC2086 # a list of pids
	wait $each_pids
}

is_held_or_over() {
	held "$(failpoint)" "$out" || ctl_ended "$out"
}

ends() {
	within "$RECOVERY_S" ctl_ended "$out" || { wrong "the command has not ended after $RECOVERY_S s" && kill_client; }
}

has_more_writes() { # has_more_writes COUNT
	[ "$(acked "$ns")" -gt "$1" ]
}

# words_of CASE: prints the fault and its steps.
words_of() {
	case $1 in
	*/*) echo "$1" | tr /, '  ' ;;
	*) echo "$1 $STEPS" ;;
	esac
}

# Sets $cases from CASES, or else from the test's $ALL or $SELECTION.
select_cases() {
	[ "${FAULTS-}" = whole ] && cases=${CASES:-$ALL} || cases=${CASES:-$SELECTION}
	for one in $cases; do
		known=$ALL
		for word in $(words_of "$one"); do
			echo "$known" | tr -s ' \t' '\n' | grep -qxF -e "$word" ||
				bail "CASES has $word, which is not one of: $(echo "$known" | xargs)"
			known=$STEPS
		done
	done
}
