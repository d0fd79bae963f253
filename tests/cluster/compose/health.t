#!/bin/sh
# test: long, 131 s; needs: compose
# Tests stuck health checks, a suspended engine and `ready.restart_after`, on Docker and Podman.
. tests/cluster/commands/commands.sh

# deploy_checked READY: the check hangs while /scratch/hang exists, and fails while /scratch/ill exists.
# A restart removes both.
deploy_checked() {
	cat >"$work/compose.yaml" <<-END
	name: $engine
	services:
	  web:
	    image: ployz-hello:1
	    restart: always
	    stop_grace_period: 1s
	    tmpfs: [/scratch]
	    healthcheck:
	      test: "echo >>/scratch/runs; if [ -e /scratch/hang ]; then sleep 7001; fi; [ ! -e /scratch/ill ]"
	      interval: 1s
	      timeout: 2s
	      retries: 1
	    x-ployz: {placement: {machines: [$machine]}, ready: $1}
	END
	run ployzctl deploy -f "$work/compose.yaml" --yes
}
web() {
	ployzctl exec "$engine/web" -- sh -c "$1"
}
shows() { # shows REGEX
	ployzctl ps "$engine" | grep -Eq "$1"
}
has_run() { # has_run TIMES
	[ "$(web 'cat /scratch/runs' | wc -l)" -ge "$1" ]
}
fact() { # fact KEY
	ployzctl --json ps "$engine" | jq -er --arg key "$1" '[.. | objects | select(has("container"))][0][$key]'
}
engine_is_silent() {
	ployzctl --json status >"$work/status" 2>&1
	grep -q engine-unreachable "$work/status"
}

for each in docker podman; do
	use $each
	deploy_checked '{}'
	exits 0 'a service with a healthcheck is deployed'
	container=$(fact container) || bail 'ps shows no container'

	web 'echo >/scratch/hang; : >/scratch/runs'
	ok 'a check that hangs fails' within 60 shows 'unready.*no answer within 2'
	ok '  and further checks run' within 90 has_run 6
	ok '  which do not pile up' test "$(sleepers 7001)" -le 1
	like "$(ployzctl doctor 2>&1 | tr -s '\n ' ' ')" 'set .ready.restart_after' 'the problem names the key'
	web 'busybox rm /scratch/hang'
	ok 'the service comes back' within 60 shows ' ready '
	ok '  and no check is left' within 30 has_ended 7001
	is "$(web 'cat /proc/[0-9]*/stat' 2>/dev/null | grep -c '(sleep) Z')" 0 '  not even as a zombie'

	deploy_checked '{restart_after: 3s}'
	is "$code $(fact container)" "0 $container" 'a new restart_after keeps the container'
	since=$(fact since) || bail 'ps shows no time'
	pid=$(pgrep -of "^[^ ]*(dockerd|podman) .*unix://$lab/$machine/run/docker.sock") || bail 'cannot find the engine'
	kill -STOP "$pid"
	ok 'a suspended engine is a problem' within 60 engine_is_silent || diag "$(cat "$work/status")"
	kill -CONT "$pid"
	within 60 web ': >/scratch/runs' && within 60 has_run 2 || bail 'the checks do not continue'
	is "$(fact since)" "$since" '  but does not change the state of the instance'

	web 'echo >/scratch/ill'
	ok 'a failing instance is restarted' within 90 shows ' ready .*restarted after.*ready.restart_after'
	is "$(fact restarts) $(fact container)" "1 $container" '  once, in the same container'

	deploy_checked '{exec: [absent], start_period: 0s}'
	like "$code $(echo "$err" | tr '\n' ' ')" '^6 .*not ready after' 'a check whose program is missing fails'
	ployzctl ns rm "$engine" --yes >"$work/out" 2>&1 || bail "$(cat "$work/out")"
done
done_testing
