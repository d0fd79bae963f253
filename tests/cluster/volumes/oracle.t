#!/bin/sh
# test: long, 7 s
# Shows that the judges of the volume tests can fail. Processes in a chroot take the place of containers, and break each
# rule in turn.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
apart "$0"
. tests/lib/crash.sh
lab=$work/lab
members='m1 m2'
. tests/cluster/volumes/judge.sh

mkdir -p "$work/root/data"
cp "$BUILD/tool/testsvc" "$work/root/"
watch_start
number=0

is_seen() {
	grep -q "^$started " "$spaces/$ns/running"
}
is_forgotten() {
	! grep -q "^$1 " "$spaces/$ns/running"
}

# run_on MACHINE/COPY: starts a process on the copy, and sets $started and $port.
run_on() {
	port=$(free_port)
	start "$work/service.log" unshare --mount sh -c \
		'mount --bind "$1" "$2/data" && exec chroot "$2" /testsvc --port "$3"' sh "$(data_dir "$1")" "$work/root" "$port"
	within 30 is_seen && within 30 listens "127.0.0.1:$port" || bail "no process is seen: $(cat "$work"/*.log)"
}
stop() { # stop PID
	end_pid "$1"
	within 30 is_forgotten "$1"
}
write() { # write PORT
	number=$((number + 1))
	curl -sf --noproxy '*' -o /dev/null "http://127.0.0.1:$1/append/$number/data/journal" || bail 'a write has failed'
	echo $number >>"$spaces/$ns/acked"
}

# begin NAMESPACE: runs a service on $old, and makes the complete copy $new.
begin() {
	ns=$1 old=m1/ployz.$1.data new=m2/ployz.$1.data.2
	watch_add "$ns"
	mkdir -p "$(data_dir "$old")" "$(data_dir "$new")"
	echo ballast | tee "$spaces/$ns/ballast" >"$(data_dir "$old")/ballast"
	run_on "$old"
	old_pid=$started old_port=$port
	write "$port"
	cp "$(data_dir "$old")"/* "$(data_dir "$new")"
}

# finds REGEX NAME: checks the problems that have been recorded, and forgets them.
finds() {
	like "$problems" "$1" "$2"
	problems=
}

begin correct
stop "$old_pid"
run_on "$new"
write "$port"
judge_data "$ns"
judge_copies "$ns" "$(printf '%s\n' "$old" "$new")" 0
judge_exit 0 "$old" "$(live "$ns")" m2
is "$problems" '' 'a correct move passes'
judge_exit 6 "$old" "$(live "$ns")" m2
finds 'reports a failure' 'a move that reports a failure is found'
judge_serves "$ns" 1
finds 'not back' 'a service that takes no writes is found'

begin stayed
judge_exit 0 "$old" "$(live "$ns")" m2
finds 'reports a commit' 'a failure that reports a commit is found'
judge_copies "$ns" "$old" 0
finds 'the disks have' 'a copy that is left is found'
: >"$(data_dir "$old")/journal"
judge_data "$ns"
finds '1 acknowledged writes are lost' 'a lost write is found'

begin stale
write "$old_port"
stop "$old_pid"
run_on "$new"
judge_data "$ns"
finds 'started on .* lacks 1 acknowledged' 'a start without the final pass is found'

begin half
stop "$old_pid"
: >"$(data_dir "$new")/ballast"
run_on "$new"
stop "$started"
run_on "$old"
judge_data "$ns"
finds 'ballast is incomplete' 'a start on half a copy is found, also if the source resumes'

begin unsealed
run_on "$new"
judge_data "$ns"
finds 'started while .* was in use' 'a start while the source runs is found'

begin twice
run_on "$old"
judge_data "$ns"
finds 'two processes' 'two processes on one copy are found'

begin split
stop "$old_pid"
run_on "$new"
new_port=$port
run_on "$old"
write "$new_port"
within 30 test -s "$spaces/$ns/violations"
judge_data "$ns"
finds 'took a write after another copy' 'a write to the target after the source has resumed is found'
done_testing
