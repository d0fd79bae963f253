#!/bin/sh
# test: long, 31 s; needs: compose
# Tests the privileges that `ns policy` gives to a namespace, on Docker and Podman.
. tests/cluster/commands/commands.sh

media="$ENGINE_TMPDIR/ada's \$media"
on m1 operator add eve --cluster --namespaces '*' --file "$work/eve.conf" >"$work/out" 2>&1 || bail "$(cat "$work/out")"

manifest() { # manifest MACHINE
	cat >"$work/app.yaml" <<END
namespace: $engine
services:
  web:
    image: ployz-hello:1
    placement: {machines: [$1]}
    stop_grace: 1s
    ports: {http: {port: 8080}}
    publish: [{port: http, host_port: $port}]
    cap_add: [NET_RAW]
    mounts: [{bind: "$media", target: /media}]
  host: {image: "ployz-hello:1", placement: {machines: [$1]}, stop_grace: 1s, host_network: true, command: [sleep, "999"]}
END
}

port=80
for name in podman docker; do
	use "$name"
	port=$((port + 1))
	manifest "$machine"
	run ployzctl plan -f "$work/app.yaml"
	exits 2 'a plan without the privileges is refused'
	command=$(printf '%s\n' "$out" | grep -o 'ployzctl ns policy [^`]*')
	is "$(printf '%s\n' "$command" | grep -c "ports=1024-65535,$port ")" 1 'with one command' || diag "$out"
	run ployzctl deploy -f "$work/app.yaml"
	exits 2 'and so is a deploy'
	ok 'the command works as it is printed' sh -c "$command"

	rm -rf "$media"
	if [ "$engine" = docker ]; then # Podman 4 creates a missing path
		run ployzctl deploy -f "$work/app.yaml"
		like "$err" "create that path on machine $machine" 'a missing host path fails the deploy'
	fi
	mkdir "$media" || bail "cannot create $media"
	echo film >"$media/list"
	ok 'the manifest is deployed' ployzctl deploy -f "$work/app.yaml"
	is "$(ployzctl run "$engine/web" -- cat /media/list)" film 'a one-off container has the host path'
	is "$(ployzctl exec "$engine/host" -- wget -qO- http://web:8080/health.txt)" well "names work on the host's network"
done

manifest m2
like "$(ployzctl plan -f "$work/app.yaml")" 'media, which is not copied to machine m2' 'a changed placement names the path'
run ployzctl branch docker copy
like "$err" "web would write to the source's host path" 'a writable host path prevents a branch'

run on m1 --context "$work/eve.conf" ns policy docker privileged=true
like "$err" 'eve has no scope for namespace system' 'privileges need the system scope'
ok 'a quota does not' on m1 --context "$work/eve.conf" ns policy docker instances=9
like "$(ployzctl ns policy docker)" '^privileges host_paths=.* capabilities=NET_RAW host_network=true$' 'and keeps them'
for bad in host_paths=srv host_paths=/a/../b host_paths=/a:rw devices=dri privileged=maybe; do
	run ployzctl ns policy docker "$bad"
	exits 2 "$bad is refused"
done

ok 'a privilege is withdrawn' ployzctl ns policy docker host_paths=
run ployzctl restart docker/web
like "$err" 'ns policy docker host_paths=' 'placerd refuses a restart'
run ployzctl run docker/web -- echo
like "$err" 'cannot start service web .* host paths are allowed only' 'agentd refuses a one-off container'
ok 'agentd is killed' inside m1 kill -KILL "$(cat "$lab/m1/run/agentd.pid")"
ok 'the instance is adopted' within 60 ployzctl exec docker/web -- cat /media/list
ok 'the namespace can be removed' ployzctl ns rm docker --yes
like "$(ployzctl ns policy docker)" host_network=true 'and keeps its policy'
done_testing
