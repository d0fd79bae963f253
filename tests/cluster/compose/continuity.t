#!/bin/sh
# test: long, 217 s; needs: compose
# What outlasts a release on Docker and Podman: addresses, host names, working pages, the way back, and a worker's task.
# shellcheck disable=SC2016 # the containers expand these variables
. tests/cluster/commands/commands.sh

column() { # column SERVICE KEY
	ployzctl --json ps "$engine" | sed -n "/\"service\":\"$1\"/s/.*\"$2\":\"\([^\"]*\).*/\1/p" | xargs
}

in_service() { # in_service SERVICE SCRIPT
	ployzctl exec "$engine/$1" -- sh -c "$2"
}

has_workers() { # has_workers STATES
	[ "$(column worker state | xargs -n 1 | sort | xargs)" = "$1" ]
}

# The variables $db, $page, $schema and $worker select the release.
deploy_release() {
	shell="image: 'ployz-hello:1', entrypoint: [sh, -c]" here="placement: {machines: [$machines]}"
	cat >"$work/compose.yaml" <<-END
	name: $engine
	services:
	  db: {$shell, command: ['$db; exec httpd -f -p 5432'], restart: always, stop_grace_period: 1s, volumes: [data:/data], x-ployz: {$here}}
	  migrate:
	    {$shell, command: ['[ ! -e /schema/$((schema + 1)) ] && echo >/schema/$schema'], volumes: [schema:/schema], x-ployz: {$here, once: true}}
	  web:
	    {$shell, command: ['$page; exec httpd -f -p 8080 -h /www'], restart: always, stop_grace_period: 1s, expose: [8080], hostname: front,
	     extra_hosts: ['other:192.0.2.9'], depends_on: [db], x-ployz: {$here}}
	  worker:
	    {$shell, command: ['trap "while [ -e /tmp/busy ]; do sleep 0.2; done; echo $worker >>/tasks/done; exit" TERM; sleep 9999 & wait'],
	     restart: always, stop_grace_period: 5m, volumes: [tasks:/tasks], x-ployz: {$here, update: start-first}}
	volumes: {data: , schema: , tasks: {x-ployz: {mode: colocated}}}
	END
	run ployzctl deploy -f "$work/compose.yaml" "$@"
}

identities() {
	echo "$(column db address) $(in_service db hostname) $(column web id)"
}

for name in docker podman; do
	use $name
	machines=$machine db=: page=: schema=1 worker=first
	deploy_release
	exits 0 'the project is deployed'
	is "$(in_service web 'echo $(hostname) $HOSTNAME $(cat /etc/hostname) $(hostname -i)')" "front front front $(column web address)" \
		'a service has its `hostname`'
	like "$(in_service web 'cat /etc/hosts')" '^192.0.2.9.other' 'and its `extra_hosts`'

	before=$(identities) host_name=$(in_service db hostname) db=true schema=2
	deploy_release
	is "$code $(identities)" "0 $before" 'a new database keeps its address and its host name, and its client runs on'
	db='exit 3'
	deploy_release
	is "$code $(identities)" "6 $before" 'a broken one gives the address back'
	ok 'at which the old one answers' in_service web 'wget -qO- http://db:5432/www/health.txt'

	run ployzctl rollback "$engine"
	exits 0 'a rollback succeeds although its migration refuses the schema'
	like "$err" 'warning: service migrate exited with 1' 'it warns'
	ok 'so does a restart afterwards' ployzctl restart "$engine/migrate"

	db=: page='printf "#!/bin/sh\necho Status: 500 Broken; echo\n" >/www/cgi-bin/index.cgi'
	deploy_release
	like "$code $err" '^6 ' 'an error page is refused'
	like "$err" 'not ready yet: .*status 500' 'the cause is shown meanwhile'
	like "$err" 'status 500; .*--no-port-check' 'and the refusal names the option'

	in_service worker 'echo >/tasks/busy; busybox ln -s /tasks/busy /tmp/busy'
	worker=second machines='m1, m2'
	deploy_release --no-port-check
	exits 0 'with the option, it is deployed'
	ok 'the old worker is still busy' has_workers 'draining ready'
	ok 'that is no problem' within 30 ployzctl status
	ok 'a snapshot does not wait for it' ployzctl volume snapshot "$engine/tasks"
	inside "$machine" kill -KILL "$(cat "$lab/$machine/run/agentd.pid")"
	within 60 ployzctl status >"$work/out" 2>&1
	start "$work/move.log" ployzctl migrate "$engine/worker" --to "$other" --yes
	ok 'a move waits for it, also after a restart of agentd' within 60 grep -q 'waiting for .* uses volume tasks' "$work/move.log"
	in_service worker 'busybox rm /tasks/busy'
	wait "$started"
	is "$? $(in_service worker 'cat /tasks/done' | xargs)" '0 first second' 'and takes its last write along'

	in_service worker 'echo >/tmp/busy'
	id=$(column worker id)
	sed -e '/^  worker:/,+2d' "$work/compose.yaml" >"$work/fewer.yaml"
	ok 'a busy worker is removed' ployzctl deploy -f "$work/fewer.yaml"
	start "$work/rm.log" ployzctl volume rm "$engine/tasks" --yes
	ok 'the removal of its volume waits for it' within 60 grep -q 'waiting for .* uses volume tasks' "$work/rm.log"
	curl -sS --unix-socket "$lab/$other/run/docker.sock" -X POST "http://engine/containers/$id/kill"
	wait "$started"
	is $? 0 'and then succeeds'

	ok 'the database moves' ployzctl migrate "$engine/db" --to "$other" --yes
	is "$(in_service db hostname)" "$host_name" 'with its host name'
done

use docker
sed -e 's/^name: .*/name: twin/' -e 's/m1, m2/m1/' "$work/compose.yaml" >"$work/twin.yaml"
ok 'another namespace has the same `hostname`' ployzctl deploy -f "$work/twin.yaml"
is "$(in_service web 'nslookup -type=a front. 127.0.0.11' | sed -n 's/^Address: \([0-9.]*\)$/\1/p')" "$(column web address)" \
	"Docker's resolver does not mix them"
done_testing
