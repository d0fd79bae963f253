#!/bin/sh
# test: long, 380 s; needs: compose
# A hung replica is restarted, and a busy or sick one is not. Requests wait for a restart, also for one of Docker,
# but not for a crash loop.
. tests/cluster/commands/commands.sh

page() { # page PATH [CURL-OPTION…]: prints the status.
	page_path=$1
	shift
	curl -s -o /dev/null -m 40 -w '%{http_code}\n' -H "Host: $engine.test" "$@" "http://$(address "$other")$page_path"
}
shows() { # shows REGEX
	ployzctl ps "$engine" | grep -Eq "$1"
}
restarts() {
	ployzctl --json ps "$engine" | jq -r '[.. | objects | select(has("container"))][0].restarts // 0'
}
was_restarted() {
	sleep 1
	[ "$(restarts)" != 0 ]
}

for each in docker podman; do
	use $each
	cat >"$work/compose.yaml" <<-END
	name: $engine
	services:
	  web:
	    image: svc:1
	    pull_policy: never
	    command: [/bin/testsvc, --start-after, "2000", --name, hangs-$engine]
	    healthcheck:
	      test: "wget -qO- http://127.0.0.1:8080/work/0 && wget -qO- http://127.0.0.1:8080/health"
	      interval: 1s
	      timeout: 2s
	    x-ployz: {placement: {machines: [$machine]}, routes: [{http: {port: 8080, hosts: [$engine.test]}}]}
	END
	[ $each = podman ] || (
		. tests/lib/engine.sh
		DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image svc:1 && on m1 image push svc:1
	) >"$work/out" 2>&1 || bail "cannot make the image: $(cat "$work/out")"
	run ployzctl deploy -f "$work/compose.yaml" --yes
	exits 0 'a site with a health check is deployed'

	page /sick >/dev/null
	ok 'its check fails while its pages work' within 60 shows unready
	ok '  it is not restarted, also without visitors' eval '! happens 15 was_restarted'
	page /well >/dev/null
	within 60 shows ' ready ' || bail 'it stays unready'

	is "$(for _ in $(seq 12); do page /work/2000 & done | sort -u) $(restarts)" '200 0' 'a rush restarts nothing, and fails no request'
	within 60 shows ' ready ' || bail 'it stays unready'

	is "$(page /block/25000) $(restarts)" '200 0' 'neither does one long request that delays all others'
	within 60 shows ' ready ' || bail 'it stays unready'

	kill -STOP "$(pgrep -f "^/bin/testsvc .*hangs-$engine")"
	ok 'a replica that answers nothing is restarted' within 60 shows 'answered nothing for 10 s'
	is "$(page /) $(restarts)" '200 1' '  and a request waits for it'

	page /exit/1 >/dev/null
	within 30 shows unready || bail 'it does not exit'
	is "$(page /)" 200 'a request waits after a crash'
	page /exit/1 >/dev/null
	ok 'it fails at once in a crash loop' within 30 eval '[ "$(page / -m 0.5)" = 503 ]'

	within 120 shows ' ready ' || bail 'it stays unready'
	page /block/600000 -m 1 >/dev/null
	ok 'a deadlock ends after a minute' within 120 shows 'answered nothing for (60 s|1 min)'
	ployzctl ns rm "$engine" --yes >"$work/out" 2>&1 || bail "$(cat "$work/out")"
done

# visits HOST: sends two requests a second to the route of the host, and to the tcp route. Prints the statuses.
visits() {
	for _ in $(seq 24); do
		engine=$1 page / &
		curl -s -o /dev/null -m 40 -w '%{http_code}\n' "http://$(address "$other"):7000/" &
		sleep 0.5
	done | sort -u | xargs
}
is_settled() {
	[ "$(ployzctl ps docker | grep -c ' ready ')" = 4 ]
}

use docker
site='image: "svc:1", pull_policy: never, command: [/bin/testsvc, --start-after, "2000"]'
cat >"$work/compose.yaml" <<END
name: docker
services:
  web: {$site, x-ployz: {placement: {machines: [m1]}, routes: [{http: {port: 8080, hosts: [docker.test]}}]}}
  tcp: {$site, restart: always, x-ployz: {placement: {machines: [m1]}, routes: [{tcp: {port: 8080, listen: 7000}}]}}
  both: {$site, deploy: {mode: global}, x-ployz: {routes: [{http: {port: 8080, hosts: [both.test]}}]}}
END
ployzctl deploy -f "$work/compose.yaml" --yes >"$work/out" 2>&1 || bail "cannot deploy: $(cat "$work/out")"
for signal in TERM KILL; do
	inside m1 kill -$signal "$(cat "$lab/m1/run/dockerd.pid")"
	within 60 shows 'both .* unready ' || bail 'dockerd does not stop its containers'
	is "$(engine=both page / -m 1)" 200 "after SIG$signal to dockerd, a replica on another machine answers"
	is "$(visits docker)" 200 '  and requests wait for the only replica'
	ok '  all replicas return' within 60 is_settled
done
done_testing
