# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# Judges a namespace's volume `data` from the machines' disks and processes, without asking Ployz. Sourced after
# tests/lib/crash.sh; the test sets $lab and $members. Each judge_ function records what it finds with `wrong`.

spaces=$work/spaces # a directory for each namespace; tests/cluster/volumes/watch.pl describes its files

watch_start() {
	mkdir "$spaces"
	start "$work/watch.log" perl tests/cluster/volumes/watch.pl "$spaces"
	watch_pid=$started
}

watch_add() { # watch_add NAMESPACE
	mkdir "$spaces/$1"
	touch "$spaces/$1/acked" "$spaces/$1/running" "$spaces/$1/violations"
}

# --- observations

volumes_dir() { # volumes_dir MACHINE
	if [ -d "$lab/$1/podman" ]; then
		echo "$lab/$1/podman/root/volumes"
	else
		echo "$lab/$1/engine/volumes"
	fi
}

# copies NAMESPACE: prints MACHINE/COPY for each copy on a disk.
copies() {
	for copies_machine in $members; do
		for copies_path in "$(volumes_dir "$copies_machine")/ployz.$1.data"*; do
			[ ! -d "$copies_path" ] || echo "$copies_machine/${copies_path##*/}"
		done
	done | sort
}

# live NAMESPACE: prints MACHINE/COPY for each copy on which a process runs.
live() {
	while read -r _ live_copy; do
		copies "$1" | grep -x ".*/$live_copy"
	done <"$spaces/$1/running"
}

data_dir() { # data_dir MACHINE/COPY
	if [ -n "${pool-}" ] && [ -d "$pool/$1" ]; then
		echo "$pool/$1"
	else
		echo "$(volumes_dir "${1%/*}")/${1#*/}/_data"
	fi
}

acked() { # acked NAMESPACE: prints the number of acknowledged writes.
	wc -l <"$spaces/$1/acked"
}

# serves NAMESPACE COUNT: whether exactly one process runs, and more than COUNT writes have been acknowledged.
serves() {
	echo "running: $(xargs <"$spaces/$1/running"); acknowledged writes: $(acked "$1")"
	[ "$(wc -l <"$spaces/$1/running")" -eq 1 ] && [ "$(acked "$1")" -gt "$2" ]
}

# has_copies NAMESPACE COPIES: whether these are all of its copies.
has_copies() {
	[ "$(copies "$1")" = "$(echo "$2" | sort -u)" ]
}

# --- verdicts

# judge_serves NAMESPACE SECONDS: exactly one process runs, and it takes writes.
judge_serves() {
	happens "$2" serves "$1" $(($(acked "$1") + 3)) ||
		wrong "the service is not back on exactly one copy after $2 s: $(serves "$1" 0)"
}

# judge_data NAMESPACE: the live copy has every acknowledged write and the ballast, and the watcher has found nothing.
judge_data() {
	alive "$watch_pid" || wrong "the watcher has exited: $(cat "$work/watch.log")"
	[ ! -s "$spaces/$1/violations" ] || wrong "$(cat "$spaces/$1/violations")"
	judge_dir=$(data_dir "$(live "$1" | head -n 1)")
	sort "$spaces/$1/acked" >"$spaces/$1/expected"
	judge_lost=$(sort "$judge_dir/journal" | comm -23 "$spaces/$1/expected" - | wc -l)
	[ "$judge_lost" -eq 0 ] || wrong "$judge_lost acknowledged writes are lost"
	cmp -s "$spaces/$1/ballast" "$judge_dir/ballast" || wrong 'the ballast has changed'
}

# judge_copies NAMESPACE COPIES SECONDS: only these copies stay.
judge_copies() {
	happens "$3" has_copies "$1" "$2" ||
		wrong "the disks have $(copies "$1" | xargs), and should have $(echo "$2" | sort -u | xargs)"
}

# judge_exit CODE BEFORE AFTER TARGET: the exit code of `migrate` or `deploy attach` agrees with the copies that were
# live before and after it.
judge_exit() {
	case $1 in
	0 | 7) [ "${3%/*}" = "$4" ] || wrong "exit code $1 reports a commit, but $3 is live" ;;
	3 | 4 | 5 | 6 | 8) [ "$3" = "$2" ] || wrong "exit code $1 reports a failure, but $3 is live instead of $2" ;;
	*) wrong "exit code $1 reports no outcome" ;;
	esac
}
