#!/bin/sh
# test: long, 299 s; needs: clients
# Tests `exec` and `run` with BULK_MB of data, with readers that stall, and when the client, agentd or the link fails.
. tests/cluster/commands/commands.sh

BULK_MB=${BULK_MB:-1024}
GROWTH_KB=8192
bulk=$ENGINE_TMPDIR/bulk

agentd_pid() {
	cat "$lab/$machine/run/agentd.pid"
}
agentd_kb() { # agentd_kb KEY
	inside "$machine" cat "/proc/$(agentd_pid)/status" | awk -v key="$1:" '$1 == key { print $2 }'
}

# stalled ARGUMENT…: runs ployzctl, and counts its output after a pause.
stalled() {
	ployzctl "$@" 2>>"$work/stalled.log" | { sleep 8 && wc -c; }
}

# begin: starts an exec and a run that ignore SIGHUP and their input, and sets $clients.
begin() {
	clients=
	for verb in exec run; do
		ployzctl $verb -i "$service" -- sh -c 'trap "" HUP; /bin/sleep 7002 & wait' </dev/zero 2>"$work/$verb.log" &
		clients="$clients $!"
		end_later $!
	done
	within 60 both_run || bail "the commands do not start: $(cat "$work/exec.log" "$work/run.log")"
}
both_run() {
	[ "$(sleepers 7002)" -eq 2 ]
}

leaves_nothing() { # leaves_nothing FAULT EXIT-CODE
	ok "$1 leaves no process" within 90 has_ended 7002
	ok 'and no container' within 60 has_no_one_off
	for client in $clients; do
		wait "$client"
		is $? "$2" "a client ends with $2"
	done
}

head -c "${BULK_MB}M" /dev/urandom >"$bulk"
for name in docker podman; do
	use $name
	# The smaller sizes end while the last of their output is still in the engine.
	clients=
	for mb in 1 2 3 4 5 6 7 8 64; do
		stalled exec "$service" -- busybox head -c "${mb}000000" /dev/zero >"$work/stalled.$mb" &
		clients="$clients $!"
		[ $mb -ne 8 ] && continue
		# shellcheck disable=SC2086 # a list of pids
		wait $clients
		before=$(agentd_kb VmRSS)
		inside "$machine" sh -c "echo 5 >/proc/$(agentd_pid)/clear_refs"
	done
	wait $!
	is "$(cat "$work"/stalled.[1-8] "$work/stalled.64" | sed 's/000000$//' | xargs)" '1 2 3 4 5 6 7 8 64' \
		'a reader that stalls gets all output' || diag "$(cat "$work/stalled.log")"
	is "$(stalled run "$service" -- busybox head -c 20000000 /dev/zero)" 20000000 'also from run'
	# shellcheck disable=SC2094 # both read the file
	is "$(ployzctl exec -i "$service" -- cat <"$bulk" | cmp - "$bulk" 2>&1)" '' "$BULK_MB MB arrive in each direction"
	growth=$(($(agentd_kb VmHWM) - before))
	ok "agentd has grown by $growth kB" [ "$growth" -le $GROWTH_KB ]
	BULK_MB=64
	truncate --size "<${BULK_MB}M" "$bulk"

	begin
	# shellcheck disable=SC2086 # a list of pids
	kill -KILL $clients
	leaves_nothing 'a killed client' 137
	begin
	inside "$machine" kill -KILL "$(agentd_pid)"
	leaves_nothing 'a killed agentd' 125
	within 60 on m1 status
done

begin
fault cut m2 >"$work/out"
leaves_nothing 'a cut link' 125
is "$(on m2 exec shop/podman -- echo alone 2>"$work/err")" alone 'exec works without the store' || diag "$(cat "$work/err")"
fault heal m2 >"$work/out"
has_no_files() {
	! find "$lab"/m?/state/agentd -name '*.run-*' -o -path '*/execs/*' | grep .
}
ok 'agentd keeps no file of the commands' within 120 has_no_files
done_testing
