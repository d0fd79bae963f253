#!/bin/sh
# test: long, 137 s; needs: compose
# Tests `once`, `may_finish`, `ready.restart` and `ready.image` on Docker and Podman.
. tests/cluster/commands/commands.sh

api() { # api METHOD PATH [CURL ARGUMENTS…]
	api_method=$1 api_path=$2
	shift 2
	curl -sSf --max-time 60 --unix-socket "$lab/$machine/run/docker.sock" -X "$api_method" "http://engine$api_path" "$@"
}
column() { # column SERVICE KEY
	ployzctl --json ps "$engine" | sed -n "/\"service\":\"$1\"/s/.*\"$2\":\"\{0,1\}\([^\",]*\).*/\1/p"
}
has() { # has SERVICE KEY VALUE
	[ "$(column "$1" "$2")" = "$3" ]
}
is_back() { # is_back RESTARTS
	has db restarts "$1" && has db state ready && ployzctl ps "$engine"
}
runs() {
	ployzctl exec "$engine/db" -- cat /data/runs | xargs
}

derive() { # derive NAME INSTRUCTION: builds an image on m1, and copies it to m2.
	printf 'FROM ployz-hello:1\n%s\n' "$2" >"$work/Dockerfile"
	tar -C "$work" -c Dockerfile | api POST "/build?t=$1" -H 'Content-Type: application/x-tar' --data-binary @- &&
		on m1 image push "$1"
}

deploy_app() { # deploy_app MIGRATION
	here="placement: {machines: [$machine]}, stop_grace: 1s"
	shell="$here, image: 'ployz-hello:1', mounts: [{volume: data, target: /data}], update: stop-first, entrypoint: [sh, -c]"
	cat >"$work/app.yaml" <<-END
	namespace: $engine
	services:
	  db: {$shell, may_finish: true, command: ['trap "exit 0" TERM; until [ -e /tmp/end ]; do sleep 0.2; done']}
	  migrate: {$shell, once: true, ready: {restart: true, retries: 10}, command: ['$1']}
	  seed: {$shell, may_finish: true, depends_on: [migrate], command: ['echo seed >>/data/runs']}
	  checked: {$here, image: 'checked:1', ready: {image: true}}
	  exposed: {$here, image: 'exposed:1', ready: {image: true}}
	volumes: {data: {mode: colocated}}
	END
	run ployzctl deploy -f "$work/app.yaml"
}

use docker
{ derive checked:1 'HEALTHCHECK CMD echo checked >/tmp/probe' && derive exposed:1 'EXPOSE 80 8080'; } >"$work/out" 2>&1 ||
	bail "cannot build: $(cat "$work/out")"
migration='[ -e /tmp/tried ] || { echo >/tmp/tried; exit 4; }; sleep 1; echo migrate >>/data/runs; echo migrated'
for name in docker podman; do
	use $name
	deploy_app "$migration"
	exits 0 'the deploy succeeds'
	like "$out$err" 'exit code 4; starting it again \(start 2\)' 'and reports the restart'
	is "$(runs)" 'migrate seed' 'a dependent service waits for the migration'
	is "$(ployzctl exec "$engine/checked" -- cat /tmp/probe)" checked 'the HEALTHCHECK is the probe'
	unlike "$(cat "$lab/$machine/log/agentd.log")" 'has never succeeded' 'the second exposed port is found'
	like "$(ployzctl ps "$engine")" 'migrate .* finished ' 'ps shows a finished instance'
	like "$(ployzctl logs "$engine/migrate")" migrated 'it keeps its output'
	for verb in status 'top --once' 'ns ls'; do
		# shellcheck disable=SC2086 # a verb of two words
		ok "$verb finds no problem" within 30 ployzctl $verb
	done
	run ployzctl run "$engine/migrate" -- sh -c "for name in db migrate; do nslookup -type=a \$name.$engine.ployz.internal; done"
	like "$out" '^Name:.*db' 'run works'
	unlike "$out" '^Name:.*migrate' 'a finished instance has no address record'
	run ployzctl exec "$engine/migrate" -- echo
	like "$err" 'has finished' 'exec states why it fails'
	ok 'a snapshot succeeds' ployzctl volume snapshot "$engine/data"

	deploy_app 'echo broken; exit 3'
	like "$out$err" 'exit code 3, after [0-9]+ starts; its last output: broken' 'a failed migration fails the deploy'
	# Podman does not report every stop, but at a shutdown agentd ends first.
	id=$(column db id) agentd=$(cat "$lab/$machine/run/agentd.pid")
	[ $name = docker ] || inside "$machine" kill -STOP "$agentd"
	api POST "/containers/$id/stop?t=5"
	[ $name = docker ] || inside "$machine" kill -KILL "$agentd"
	ok 'a stopped server comes back' within 30 is_back 1
	fault kill "$machine" >/dev/null && fault start "$machine" >/dev/null
	ok 'also after a reboot' within 90 is_back 2
	deploy_app "$migration"
	exits 0 'the first manifest deploys again'
	is "$(runs)" 'migrate seed' 'nothing has run twice'
done

use docker
inside m1 kill "$(cat "$lab/m1/run/dockerd.pid")"
ok 'a server comes back after a restart of the engine' within 90 is_back 3
ok 'restart succeeds' ployzctl restart docker/migrate
is "$(runs)" 'migrate seed migrate' 'and runs the migration again'
for name in docker podman; do
	use $name
	ployzctl exec "$engine/db" -- sh -c 'echo >/tmp/end'
	ok 'a committed instance finishes' within 30 has db state finished
done

sed -e '/checked\|exposed/d' -e 's/placement: {[^}]*}, //' -e 's/^namespace: .*/namespace: free/' "$work/app.yaml" >"$work/free.yaml"
engine=free
ployzctl deploy -f "$work/free.yaml" >"$work/out" 2>&1 || bail "cannot deploy: $(cat "$work/out")"
ok 'migrate moves finished instances with their volume' ployzctl migrate free/db --yes \
	--to "$(others "$(ployzctl ps free | awk '$2 == "db" { print $4 }')")"
is "$(runs)" 'migrate seed migrate seed' 'and they run on the new machine'
ok 'a branch succeeds' ployzctl branch free copy --volumes copy --yes
done_testing
