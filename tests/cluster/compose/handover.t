#!/bin/sh
# test: long, 170 s; needs: compose
# Tests the order of replacements, the owners of files, new volumes and closed ports of Compose projects, on both engines.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

mkdir -p "$work/app"
cd "$work/app" || bail 'cannot enter the project'
# deploy_project NAME: reads the services and what follows them. Each service begins with `<<: *all`.
deploy_project() {
	{
		echo "name: $1-$engine"
		echo "x-here: &here {placement: {machines: [$machine]}}"
		echo 'x-all: &all {image: "ployz-hello:1", restart: always, stop_grace_period: 1s, x-ployz: *here}'
		echo 'services:'
		cat
	} >compose.yaml
	run ployzctl deploy --yes -v ${accepted:+"$accepted"}
	printed="$code $(echo "$err $out" | tr '\n' ' ')"
}
container_of() {
	ployzctl --json ps | jq -r --arg ns "$1-$engine" 'select(.committed and .namespace == $ns) | .container' | sort | xargs
}

orders() {
	deploy_project orders <<END
  api: {<<: *all, entrypoint: [busybox, httpd, -f, -p, '7777'], command: [], environment: {R: $1}}
  raw: {<<: *all, entrypoint: [busybox, nc, -ll, -p, '7000', -e, /bin/busybox, echo, hello], command: [], environment: {R: $1}}
  idle: {<<: *all, entrypoint: [sh, -c, 'trap exit TERM; sleep 9000 & wait'], command: [], environment: {R: $1}}
  busy: {<<: *all, entrypoint: [sh, -c, 'trap "" TERM; sleep 9000'], command: [], stop_grace_period: 40s, environment: {R: $1}}
END
}
keyed() {
	deploy_project keys <<END
  db: {<<: *all, user: '999:999', entrypoint: [sleep, '9000'], command: [], volumes: ['./key:/key:ro', './ssh:/ssh:ro']}
END
}
access() {
	ployzctl exec "keys-$engine/db" -- sh -c 'busybox stat -L -c %u:%g:%a /key /ssh /ssh/id && cat /key /ssh/id' </dev/null | xargs
}
named() {
	deploy_project named <<END
  init: {<<: *all, restart: 'no', user: '0', entrypoint: [busybox, chown, '1000:1000', /bin2], command: [], volumes: ['$1:/bin2']}
  db: {<<: *all, entrypoint: [sleep, '9000'], command: [], volumes: ['$1:/bin'], depends_on: {init: {condition: service_completed_successfully}}}
volumes: {$1: {name: $2}}
END
}

for engine in podman docker; do
	use "$engine"
	orders 1
	orders 2
	like "$printed" '^0 .*start-first: it answers requests' "$engine: a web server overlaps, on any port"
	like "$printed" 'stop-first: it listens on a port' 'another server stops first'
	like "$printed" 'busy\.0\.[a-z0-9]+ finishes its task beside its successor' 'a long task blocks nothing'
	unlike "$printed" 'idle\.0\.[a-z0-9]+ finishes its task' 'an idle worker has exited before its successor starts'

	rm -rf key ssh && mkdir -m 700 ssh && echo one >key && echo two >ssh/id && chmod 400 key ssh/id && chown -R 999:999 key ssh
	keyed
	is "$code $(access)" '0 999:999:400 999:999:700 999:999:400 one two' 'private files keep their owner and mode' || diag "$printed"
	before=$(container_of keys)
	chown -R 0:0 key ssh && chmod -R a+rX,u+w key ssh
	keyed
	is "$code $(container_of keys)" "0 ${before:-none}" 'another checkout replaces nothing'
	echo three >key && chown 999:5 key && chmod 600 key
	keyed
	is "$code $(access)" '0 999:5:600 999:999:700 999:999:400 three two' 'a changed file gets its present owner'

	named data pg16
	is "$code $(ployzctl exec "named-$engine/db" -- busybox stat -c %u /bin </dev/null)" '0 1000' 'the images fill a volume before a job runs on it' ||
		diag "$printed"
	named data pg17
	like "$printed" '^2 .*changes from pg16 to pg17' 'a changed name is refused'
	named other pg16
	like "$printed" '^2 .*has the `name` of volume data' 'and so is a changed key'
	named other pg17
	like "$printed" '^6 .*--accept-hidden-data' 'both together would hide the data'
	accepted=--accept-hidden-data
	named other pg17
	accepted=''
	like "$printed" '^0 ' 'and give a new volume with that option'
done

ported() {
	deploy_project ports <<END
  git: {<<: *all, entrypoint: [busybox, httpd, -f, -p, '7001'], command: [], ports: [$1], x-ployz: {<<: *here, routes: [$2]}}
END
}
route='{http: {port: 7001, hosts: [git.test]}}'
ported '"7002:7002", "7001:7001"' ''
like "$printed" '^0 ' 'any port shows that a service is ready'
ported '"7002:7002", "7001:7001", "7003:7003"' "$route"
like "$printed" '^0 .*port 7002 stays closed.*`- \{tcp: \{port: 7002, listen: 7002\}\}`' 'a closed port stays closed'
is "$(ployzctl route ls | grep -o 'tcp/700.' | sort -u)" tcp/7003 'and a new one opens'
done_testing
