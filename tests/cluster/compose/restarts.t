#!/bin/sh
# test: long, 341 s; needs: compose
# A hung replica is restarted, and a busy or sick one is not. Requests wait for a restart, but not for a crash loop.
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
done_testing
