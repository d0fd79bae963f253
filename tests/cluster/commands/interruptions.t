#!/bin/sh
# test: long, 122 s; needs: clients
# Tests `exec`, `run` and `cp` while a snapshot pauses the instance, and while the engine is slow or restarts.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

engine_signal() { # engine_signal SIGNAL
	inside "$machine" kill "-$1" "$(cat "$lab/$machine/run/engine.pid")"
}
losses() {
	grep -c 'cannot reach the container engine' "$lab/$machine/log/agentd.log"
}
has_new_loss() {
	[ "$(losses)" -gt "$lost" ]
}
is_paused() {
	curl -sSf --max-time 30 --unix-socket "$lab/$machine/run/docker.sock" 'http://engine/containers/json?all=1' | grep -q '"State":"paused"'
}

# open_both: starts an exec and a run that end with 3 after the file `go` has appeared, and sets $clients.
open_both() {
	rm -f "$work/go" "$work/exec.log" "$work/run.log"
	clients=
	for verb in exec run; do
		within 300 test -e "$work/go" 2>/dev/null |
			ployzctl $verb -i "$service" -- sh -c 'echo began; cat >/dev/null; echo ended; exit 3' >"$work/$verb.log" 2>&1 &
		clients="$clients $!"
		within 60 grep -qs began "$work/$verb.log" || bail "$verb does not start: $(cat "$work/$verb.log")"
	done
}
both_end_with() { # both_end_with EXIT-CODE NAME
	touch "$work/go"
	codes=
	for client in $clients; do
		wait "$client"
		codes="$codes $?"
	done
	is "$codes" " $1 $1" "$2" || diag "$(cat "$work/exec.log" "$work/run.log")"
}

# waits NAME ARGUMENT…: starts ployzctl, and returns when it has reported that it waits.
waits() {
	log=$work/$1.log
	shift
	start "$log" ployzctl "$@"
	ok "$1 reports that it waits" within 20 grep -q '; waiting' "$log" || diag "$(cat "$log")"
}
ends_with() { # ends_with PID EXIT-CODE NAME
	wait "$1"
	is $? "$2" "$3" || diag "$(cat "$work"/late*.log)"
}

pauses() {
	open_both
	touch "$PLOYZ_FAILPOINT/shop.thaw"
	start "$work/snapshot.log" ployzctl volume snapshot "shop/data-$machine"
	snapshot=$started
	within 60 is_paused || bail "the instance is not paused: $(cat "$work/snapshot.log")"
	touch "$work/go"
	waits late exec "$service" -- sh -c 'exit 4'
	late=$started
	waits late-cp cp "$work/shop.yaml" "$service:/data"
	rm "$PLOYZ_FAILPOINT/shop.thaw"
	ends_with "$late" 4 'an exec that starts during a pause runs after it'
	ends_with "$started" 0 'and so does a copy'
	both_end_with 3 'open commands outlast the pause'
	ends_with "$snapshot" 0 'the snapshot succeeds'
}

repeat_exec() {
	while [ ! -e "$work/enough" ]; do
		ployzctl exec "$service" -- sh -c : || echo failed
	done
}
races() {
	rm -f "$work/enough"
	repeat_exec >"$work/repeated.log" 2>&1 &
	repeater=$!
	for round in 1 2 3 4; do
		ok "snapshot $round beside a series of commands" ployzctl volume snapshot "shop/data-$machine"
	done
	touch "$work/enough"
	wait $repeater
	is "$(grep -v '; waiting' "$work/repeated.log")" '' 'none of which fails'
}

# `ps` asks the engine with a short time limit, after which agentd takes it for unreachable.
stalls() {
	open_both
	lost=$(losses)
	engine_signal STOP
	ployzctl ps shop >"$work/out" 2>&1
	ok 'agentd gives up a slow engine' within 90 has_new_loss
	touch "$work/go"
	waits late exec "$service" -- sh -c 'exit 4'
	engine_signal CONT
	ends_with "$started" 4 'an exec that starts meanwhile runs afterwards'
	both_end_with 3 'open commands outlast a slow engine'
}

dies() {
	open_both
	engine_signal KILL
	both_end_with 125 'an engine that exits is not taken for the end of a command'
}

for name in docker podman; do
	use $name
	pauses
	races
	stalls
done
for name in podman docker; do
	use $name
	dies
done
done_testing
