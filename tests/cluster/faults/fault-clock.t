#!/bin/sh
# test: long, 40 s; needs: clients
# Steps the wall clock forward and back by an hour for all programs that are not written in Go. Nothing may expire or
# hang, and a deploy that spans the step must succeed and keep its lease.
#
# libfaketime fakes only CLOCK_REALTIME, for the daemons, HAProxy and ployzctl. nats-server and dockerd bypass libc and
# keep the real time, so their clocks differ from those of the daemons by an hour. Their own behaviour at a step is not
# tested.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

library=$(find /usr/lib -name libfaketimeMT.so.1 | head -n 1)
[ -n "$library" ] || bail 'libfaketime is not installed: tests/setup/packages check'
stamp=$work/clock
${CC:-cc} -D_GNU_SOURCE -shared -fPIC -O2 -o "$work/before-faketime.so" tests/lib/before-faketime.c || bail 'cc builds nothing'
library=$work/before-faketime.so:$library

engine_start || bail "$engine_reason"
image=plt-$$
engine_image "$image:v1" || bail 'the engine takes no image'
at_end "engine_image_rm $image:v1"

# faked COMMAND…: runs the command with the faked clock.
faked() {
	LD_PRELOAD=$library FAKETIME_TIMESTAMP_FILE=$stamp FAKETIME_DONT_FAKE_MONOTONIC=1 DONT_FAKE_MONOTONIC=1 \
		FAKETIME_NO_CACHE=1 "$@"
}
# Written atomically, so that no reader sees a partial file.
step() {
	echo "$1" >"$stamp.new"
	mv "$stamp.new" "$stamp"
}
hour() {
	faked date -u +%s
}

only_the_clock() {
	ctl --json doctor >"$work/problems"
	grep -q 'the clock has jumped' "$work/problems" && ! grep -v 'the clock' "$work/problems"
}

web() { # web NAME [ARGUMENT…]
	web_name=$1
	shift
	cat <<-END
	namespace: clock
	services:
	  web:
	    image: $image:v1
	    replicas: 2
	    command: [/bin/testsvc, --name, $web_name$(for arg; do printf ', "%s"' "$arg"; done)]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [clock.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms, start_period: 40s}
	    stop_grace: 1s
	END
}
deploy_web() {
	web "$@" >"$work/next.yaml"
	run timeout 60 "$BUILD/bin/ployzctl" --dir "$cluster_dir" deploy -f "$work/next.yaml"
}

step +0
export LD_PRELOAD="$library" FAKETIME_TIMESTAMP_FILE="$stamp" FAKETIME_DONT_FAKE_MONOTONIC=1 DONT_FAKE_MONOTONIC=1 \
	FAKETIME_NO_CACHE=1
# In a build with sanitizers, their runtime would have to be preloaded first.
export ASAN_OPTIONS="$ASAN_OPTIONS:verify_asan_link_order=0"
cluster_start
unset LD_PRELOAD
like "$(tr '\0' '\n' <"/proc/$(pid_of leased)/environ")" '^LD_PRELOAD=.*libfaketime' 'the daemons run under it'
like "$(cat "/proc/$(pid_of leased)/maps")" libfaketime 'and have it loaded'
deploy_web one
exits 0 'a deploy'

real=$(date -u +%s)
for by in +3600 -3600; do
	before=$(containers clock)
	load_start clock.test /
	# Across the step, long enough that the lease is renewed after it.
	web "across$by" --start-after 13000 >"$work/next.yaml"
	ctl deploy -f "$work/next.yaml" >"$work/across.out" 2>&1 </dev/null &
	hand=$!
	at_end "end_pid $hand"
	ok "$by s: a deploy is under way" within 20 candidates_start
	# HAProxy 2.6 may time out the requests that are in progress at the step; see routed(8).
	load_end
	load_was_clean 'traffic before the step'
	step "$by"
	load_start clock.test /
	differs=$(($(hour) - $(date -u +%s) - by))
	ok 'the clock is another' test "$differs" -ge -2 -a "$differs" -le 2
	is "$(containers clock | grep -c -F "$before")" 2 'the containers are there'
	ok 'names are answered' both_have_names clock
	ok 'the lease is held' lease_is_held clock
	run ctl deploy -f "$work/next.yaml"
	exits 4 'another deploy is refused'
	like "$err" 'expires in at most [0-9.]+ (m?s)$|expires in at most [12]?[0-9]' 'and told of at most the term'
	wait "$hand"
	is "$?" 0 'the deploy across the step is done'
	unlike "$(cat "$work/across.out")" 'LEASE_LOST|lease .* lost|could not be renewed' 'its lease was not lost'
	is "$(get clock.test / | head -n 1)" "across$by" 'and it serves'
	deploy_web "after$by"
	exits 0 'the next deploy'
	run timeout 10 "$BUILD/bin/ployzctl" --dir "$cluster_dir" logs web
	exits 0 'output is shown'
	# Reconnecting exposes timers that depend on the wall clock.
	for name in bus store; do
		old=$(pid_of "$name")
		kill -KILL "$old"
		ok "the $name is killed and there again" within 20 restarted "$name" "$old"
	done
	ok 'the store answers again' within 15 store_answers
	deploy_web "again$by"
	exits 0 'a deploy after that'
	load_end
	load_was_clean 'traffic after the step'
	ok 'the clock is the only problem' within 20 only_the_clock
	[ "${FAULTS-}" = whole ] || break
done
ok 'all of it in less time than the clock was stepped by' test $(($(date -u +%s) - real)) -lt 600
step +0
deploy_web back
exits 0 'the clock steps back again: a deploy'
ok 'and no problem is left' within 20 ctl status
unlike "$(cat "$work/dev.log")" 'was killed by SIGABRT|watchdog' 'nobody was ended for it'
done_testing
