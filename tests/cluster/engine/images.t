#!/bin/sh
# test: long, 18 s; needs: clients
# Images without a registry: two machines, each with its own container engine. An image that one machine lacks is copied
# from the other, layer by layer, by `image push` and by a deploy.
. tests/lib/netns.sh
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/engine.sh
. tests/lib/beside.sh

# The machine's engine, in $docker_MACHINE.
real_engine() {
	engine_run_own engine_end dockerd || bail "$engine_reason"
	eval "docker_$1=$DOCKER_HOST"
	at_end "ip link del plt${1#m} 2>/dev/null"
}

docker_of() { # docker_of MACHINE METHOD PATH…
	docker_of=$1
	shift
	DOCKER_HOST=$(eval "echo \$docker_$docker_of") engine_api "$@"
}

# layered NAME KIB: builds an image on m1 from $base and a layer of KIB incompressible kibibytes.
layered() {
	rm -rf "$work/layer"
	mkdir -p "$work/layer/www"
	head -c $(($2 * 1024)) /dev/urandom >"$work/layer/www/data"
	tar -C "$work/layer" -cf "$work/layer.tar" www
	made=$(docker_of m1 POST /containers/create -H 'Content-Type: application/json' -d "{\"Image\":\"$base\"}" |
		sed -n 's/.*"Id":"\([0-9a-f]*\)".*/\1/p')
	docker_of m1 PUT "/containers/$made/archive?path=/" -H 'Content-Type: application/x-tar' --data-binary "@$work/layer.tar" &&
		docker_of m1 POST "/commit?container=$made&repo=${1%:*}&tag=${1#*:}" >"$work/out" &&
		docker_of m1 DELETE "/containers/$made"
}

id_on() { # id_on MACHINE IMAGE
	docker_of "$1" GET "/images/$2/json" 2>/dev/null | sed -n 's/^{"Id":"\([^"]*\)".*/\1/p'
}

# The bytes that a machine's nats-server has read so far.
bus_bytes() {
	sed -n 's/^rchar: //p' "/proc/$(cat "$work/$1/bus.pid")/io"
}

machine_engine=real_engine
machines_start 2
base=base:1
for machine in m1 m2; do
	DOCKER_HOST=$(eval "echo \$docker_$machine")
	engine_image "$base" one || bail 'the engine takes no image'
done
ok 'an image of two layers is on one machine' layered app:1 8192

# --- image push

before=$(bus_bytes m2)
listeners() {
	ss -Htln | tr -s ' ' | cut -d ' ' -f 4
}
run ctl_at m1 image push app:1
like "$(listeners)" '^\[fd99::1\]:[0-9]*$' 'agentd listens on the overlay address'
exits 0 'it is pushed'
like "$out" '^machine m2: copied from machine m1, 8\.0 MiB in ' 'only the layer that the other machine lacks was copied'
ok 'nothing of it has passed through the bus' test $(($(bus_bytes m2) - before)) -lt 1000000
is "$(id_on m2 app:1)" "$(id_on m1 app:1)" 'both machines have the same image'
run ctl_at m2 image push app:1 --to m1
like "$out" '^machine m1: already has the image$' 'a machine that has it gets nothing'
run ctl_at m1 image push nosuch:1
exits 1 'an image that no machine has'
like "$err" 'cannot push image nosuch:1: no machine has it; build or load the image on one machine first' '  is refused'
run ctl_at m1 image push app:1 --to m9
like "$err" 'cannot push image app:1 to machine m9: no machine has this name or id' 'so is a machine that does not exist'

# --- a deploy

ok 'another image is on one machine' layered app:2 512
cat >"$work/web.yaml" <<'YAML'
namespace: wide
services:
  web:
    image: app:2
    replicas: 2
    command: [/bin/testsvc, --name, two]
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [wide.test]}}]
    ready: {http: {port: http, path: /health}, interval: 200ms}
    stop_grace: 1s
YAML
run ctl_at m1 plan -f "$work/web.yaml"
like "$out" '^    m1 ready$' 'the plan shows which machine is ready'
like "$out" '^    m2 fetches app:2$' '  and what the other one fetches first'
run ctl_at m1 deploy -f "$work/web.yaml"
exits 0 'it is deployed over both machines'
like "$err" 'copying app:2 from machine m1' 'the progress names what is copied'
is "$(id_on m2 app:2)" "$(id_on m1 app:2)" 'both run the same image'
for machine in m1 m2; do
	is "$(get_at "$machine" wide.test | head -n 1)" two "the gateway of $machine serves it"
done

# A different build with the same name, on the machine that does not resolve the tag.
docker_of m2 POST "/images/$(id_on m2 app:1)/tag?repo=app&tag=3" >"$work/out"
ok 'two builds of one name' layered app:3 256
sed -i 's/app:2/app:3/' "$work/web.yaml"
run ctl_at m1 deploy -f "$work/web.yaml"
exits 0 'one of them is deployed'
like "$err" 'image app:3 differs between machines m1 and m2; all instances run the image from machine m1' 'the plan says which'
is "$(id_on m2 app:3)" "$(id_on m1 app:3)" 'and afterwards both machines have it'

# --- pull: never

ok 'one that may not be fetched' layered app:4 64
sed -i 's/app:3/app:4\n    pull: never/' "$work/web.yaml"
run ctl_at m1 deploy -f "$work/web.yaml"
exits 0 'runs'
is "$(ctl_at m1 --json ns show wide | grep -o '{"slot":[^}]*}' | grep -o '"machine":"[^"]*"' | sort -u)" '"machine":"m1"' 'only where it is'
is "$(id_on m2 app:4)" "$(id_on m1 app:4)" 'and the other machine gets a spare copy'
done_testing
