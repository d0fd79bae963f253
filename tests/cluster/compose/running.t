#!/bin/sh
# test: long, 181 s; needs: compose
# Tests what keeps a deployed Compose project running and its data safe, on Docker and Podman. behaviour.t compares the rest
# with Compose.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

# project NAME: enters a new project, whose compose.yaml is standard input. Its services begin with `<<: *usual`.
project() {
	mkdir -p "$work/$1" && cd "$work/$1" || bail "cannot enter project $1"
	echo "x-usual: &usual {image: 'ployz-hello:1', stop_grace_period: 1s, x-ployz: {placement: {machines: [$machine]}}}" >compose.yaml
	cat >>compose.yaml
}
deploy_project() {
	run ployzctl deploy --yes
	said="$code $(echo "$err $out" | tr '\n' ' ')"
}
is_unready() {
	ployzctl ps "$1" | grep -qw unready
}
has_no_helper() {
	curl -sSf --max-time 30 --unix-socket "$lab/$machine/run/docker.sock" 'http://engine/containers/json?all=1' >"$work/containers" &&
		! grep -q ployz-paths "$work/containers"
}

for each in docker podman; do
	use $each
	data=$lab/$engine-data
	project "$engine" <<END
services:
  store: {<<: *usual, volumes: ["$data/new:/data"], user: "0"}
  user: {<<: *usual, user: "1000:1000"}
  alone: {<<: *usual, network_mode: none}
  hidden: {<<: *usual, networks: [back]}
networks: {back: {internal: true}}
END
	deploy_project
	like "$said" '^2 .*ployzctl ns policy' 'a host path needs a policy'
	ok '  and is not created without one' test ! -e "$data"
	ployzctl ns policy "$engine" "host_paths=$data" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
	deploy_project
	like "$said" '^0 ' 'the first deploy creates it'
	ployzctl exec "$engine/store" -- sh -c 'echo kept >/data/file'
	is "$(cat "$data/new/file")" kept '  on the machine'
	ok '  and leaves no container for that' within 30 has_no_helper

	ok 'a user can open the socket of ping' ployzctl exec "$engine/user" -- sh -c \
		'set -- $(cat /proc/sys/net/ipv4/ping_group_range); [ $1 -le 1000 ] && [ $2 -ge 1000 ]'
	is "$(ployzctl exec "$engine/alone" -- busybox ls /sys/class/net | grep -v '^sit\|^tunl\|^ip6tnl')" lo 'network_mode: none'
	outside=$(address "$other")
	# The Docker of these tests translates no addresses.
	[ "$engine" = docker ] || like "$(ployzctl exec "$engine/user" -- wget -O- "http://$outside/" 2>&1)" 'HTTP/1.1 404' 'a service reaches the outside'
	like "$(ployzctl exec "$engine/hidden" -- wget -O- "http://$outside/" 2>&1)" 'unreachable' 'an internal network keeps it from that'
	like "$(ployzctl run "$engine/hidden" -- wget -O- "http://$outside/" 2>&1)" 'unreachable' '  also for run'
	is "$(ployzctl exec "$engine/hidden" -- wget -qO- user:8080/health.txt)" well '  which reaches its neighbours'

	mv "$data" "$data.away"
	run ployzctl restart "$engine/store"
	like "$code $(echo "$err" | xargs)" "^[1-9].*$data/new" 'a path that has been lost fails the next start'
	ok '  and is not created again' test ! -e "$data"
	mv "$data.away" "$data"
	ok 'the project is removed' ployzctl ns rm "$engine" --yes
done

use docker
project job <<'END'
services:
  schema: {<<: *usual, command: [sh, -c, "echo half >>/data/log; echo attempt $$(busybox wc -l </data/log); exit 4"], volumes: [data:/data]}
  web: {<<: *usual, depends_on: {schema: {condition: service_completed_successfully}}}
volumes: {data: }
END
deploy_project
like "$said" '^[1-9].*exit code 4.*attempt 1' 'a job that fails ends the deploy'
unlike "$said" 'attempt 2' '  after one attempt'

project conf <<'END'
services:
  web: {<<: *usual, command: [sh, -c, "cat /conf/file && exec sleep 999"], volumes: [./conf:/conf]}
END
deploy_project
like "$said" '^[1-9].*volume dir-conf' 'a forgotten directory becomes a volume, and fails the deploy'
mkdir conf && echo text >conf/file
deploy_project
like "$said" '^0 .*conf is copied into the manifest' '  which does not hide the files afterwards'

project parts <<'END'
include: [part/compose.yaml]
services:
  web: {<<: *usual, env_file: web.env}
END
printf 'PASSWORD=one\nURL=db://web:${PASSWORD}@db\n' >web.env
mkdir part && echo PASSWORD=two >part/.env
echo 'services: {db: {image: "ployz-hello:1", stop_grace_period: 1s, environment: [PASSWORD]}}' >part/compose.yaml
deploy_project
rm part/.env
deploy_project
like "$said" '^2 .*variable PASSWORD has a value' 'a value elsewhere in the project does not hide a lost variable'

project late <<'END'
services:
  web: {<<: *usual, restart: always, healthcheck: {test: "false", interval: 1s, retries: 1}}
END
sed -i '1s/placement:/ready: {retries: 2}, &/' compose.yaml
deploy_project
like "$said" '^[1-9].*raise .ready.start_period.*healthcheck' 'a missed deadline names its key'

# The worker resolves the name once, and `sick` does not become ready again.
project move <<'END'
services:
  db: {<<: *usual, restart: always, volumes: [data:/data], x-ployz: {}}
  worker:
    <<: *usual
    restart: always
    depends_on: [db]
    command: [sh, -c, 'nslookup db | busybox grep -o "10\.101\.[0-9.]*$$" | busybox tail -n 1 >/tmp/db; exec sleep 999']
  sick:
    <<: *usual
    restart: always
    depends_on: [db]
    healthcheck: {test: "wget -qO- db:8080/health.txt && [ ! -e /tmp/ill ]", interval: 1s, retries: 1}
volumes: {data: }
END
deploy_project
like "$said" '^0 ' 'a database with dependents is deployed'
ployzctl exec move/sick -- sh -c 'echo >/tmp/ill'
within 30 is_unready move || bail 'the instance stays ready'
target=m1
! ployzctl ps move | grep -q ' db .* m1 \|^db.* m1 ' || target=m2
run ployzctl migrate move/db --to $target --yes
like "$code $(echo "$err" | xargs -0 | tr '\n' ' ')" '^0 .* restarts worker .* restarts sick ' 'a move restarts them after its commit'
is "$(ployzctl exec move/worker -- cat /tmp/db)" "$(ployzctl exec move/db -- busybox hostname -i)" '  with the new address'

project secret <<'END'
services:
  web:
    <<: *usual
    restart: always
    environment: {PASSWORD: "${PASSWORD}", MODE: "${MODE:-test}"}
    env_file: [{path: web.env, required: false}]
    healthcheck: {test: "[ ! -e /tmp/ill ]", interval: 1s, retries: 1}
END
printf 'PASSWORD=hunter2\nMODE=live\n' >.env
echo TOKEN=sesame >web.env
deploy_project
like "$said" '^0 ' 'a project with variables is deployed'
mv .env env.away
deploy_project
like "$said" '^2 .*variable PASSWORD has a value in the committed revision.*variable MODE has' 'it is refused without its .env'
mv env.away .env
mv web.env env.away
deploy_project
like "$said" '^2 .*variable TOKEN has a value .* web.env is absent' '  and without an optional env file'
mv env.away web.env
echo BARE >>web.env && echo BARE=open >>.env
deploy_project
sed -i /BARE/d .env
deploy_project
like "$said" '^2 .*variable BARE has a value' '  and without the value of a name in that file'
echo BARE=open >>.env

ployzctl exec secret/web -- sh -c 'echo >/tmp/ill'
within 30 is_unready secret || bail 'the instance stays ready'
deploy_project
like "$said" '^0 .*slot 0 of service web is kept, but is not ready.*nothing to change, but 1 instance is not ready' \
	'a deploy that changes nothing names an instance that is not ready'
is "$(ployzctl exec secret/web -- wget -qO- web:8080/health.txt)" well '  which still has its name'

sed -i s/hunter2// .env
deploy_project
like "$said" '^0 .*committed revision 3' 'an empty value is taken as intent'
done_testing
