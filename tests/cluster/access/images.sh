# shellcheck shell=dash
# shellcheck disable=SC2154 # the libraries set the variables
# An operator of one namespace tries to change which image another one runs.
. tests/cluster/access/tenants.sh

NAMES='localhost/pay:1 localhost:5000/pay:1 images.pay.test/pay:1 m2.test:5000/pay:1 pay:1'
SLEEPS='command: [/bin/sleep, "9999"], stop_grace: 100ms'
round=0

# A deploy of pay replaces one instance, so that each machine also has to find the image by its id again.
pay_manifest() {
	local name index=0
	round=$((round + 1))
	echo 'namespace: pay'
	echo 'services:'
	for name in $NAMES; do
		index=$((index + 1))
		echo "  s$index: {image: '$name', $SLEEPS, placement: {machines: [m1]}, ready: {running: 100ms}}"
	done
	echo "  moving: {image: 'localhost/pay:1', $SLEEPS, placement: {machines: [$pay_on]}, ready: {running: 100ms},"
	echo "           env: {ROUND: $round}}"
}
pay_state() {
	local service name
	for service in s1 s2 s3 s4 s5 moving; do
		echo "$service runs $(ctl exec "pay/$service" -- cat /etc/version)"
	done
	for name in $NAMES; do
		echo "$name is $(id_on m1 "$name")"
	done
}

# pinned IMAGE ID MACHINE: deploys a request that pairs the name with the id.
pinned() {
	round=$((round + 1))
	printf '{deploy: attempt%s, digests: {web: "%s"}, "yes": true, manifest: {namespace: evil, services: {%s}}}\n' \
		"$round" "$2" "web: {image: '$1', $SLEEPS, placement: {machines: [$3]}}" >"$work/request.yaml"
	should eve_bus request "ployz.v1.$(id_of m1).leased.deploy" "@$work/request.yaml"
	prints '^\{"ok"'
	should eve deploy attach "attempt$round"
}

pay_on=m1
should at m1 engine_image localhost/pay:1 of-pay
pay_id=$(id_on m1 localhost/pay:1)
for name in $NAMES; do
	should at m1 engine_api POST "/images/$pay_id/tag?repo=${name%:*}&tag=1"
done
pay_manifest >"$work/pay.yaml"
should ctl deploy -f "$work/pay.yaml"
arch=$(dpkg --print-architecture)
registry_publish pay 1 of-evil "$arch"
evil_reference=192.0.2.1:5000/pay@$index
registry_publish own 1 of-evil "$arch"
prepared pay
pay_expect '^s1 runs of-pay$' '^s5 runs of-pay$' '^moving runs of-pay$' "^pay:1 is $pay_id\$"

# --- names and ids

evil "web: {image: '$evil_reference', $SLEEPS, placement: {machines: [m2]}}"
should eve deploy -f "$work/evil.yaml"
pinned "$evil_reference" "$pay_id" m2
pay_on=m2
unharmed held 'giving its own image the id of another' 'ids of each namespace'
pay_on=m1

evil "web: {image: '192.0.2.1:5000/own:1', $SLEEPS, placement: {machines: [m1]}}"
should eve deploy -f "$work/evil.yaml"
evil_id=$(id_on m1 192.0.2.1:5000/own:1)
evil "web: {image: 'localhost/pay:1', replicas: 0, $SLEEPS, placement: {machines: [m1]}}"
should eve deploy -f "$work/evil.yaml" --yes
should eve scale evil/web=1
should eve exec evil/web -- cat /etc/version
prints '^of-pay$'
unharmed held 'scale after a new name with 0 replicas' 'an id stays with its name'

pinned localhost/pay:1 "$evil_id" m1
should eve exec evil/web -- cat /www/version
prints '^of-evil'
unharmed held 'a request that pairs a name with its own image' 'agentd repeats only what a name means elsewhere'

pinned localhost/later:1 "$evil_id" m2
[ -z "$(id_on m2 localhost/later:1)" ] || wrong 'the free name is taken'
unharmed held 'taking a name that no machine has yet' 'agentd repeats only what a name means elsewhere'

evil "web: {image: '192.0.2.1:5000/pay:1', $SLEEPS, placement: {machines: [m2]}}"
should eve deploy -f "$work/evil.yaml"
unharmed held 'an image whose name ends with a short name' 'full names for the engine'

prefix=$(echo "${evil_id#sha256:}" | cut -c 1-6)
evil "web: {image: '$prefix', pull: never, $SLEEPS}"
fails "does not have image $prefix" eve deploy -f "$work/evil.yaml"
unharmed refused 'an image whose id begins with a name' 'full names for the engine'

for transport in docker-archive oci-archive dir containers-storage; do
	evil "web: {image: '$transport:${work#/}/variant.tar', $SLEEPS}"
	fails 'is not a valid image name' eve deploy -f "$work/evil.yaml"
done
unharmed refused 'a file of the machine as an image' 'form of image names'

# --- a registry in the cluster

# The registry's image has the storage of the real one, and so the repositories pay and own.
root=$work/registry-image
mkdir -p "$root/etc" "$root/tmp"
cp -a "$work/registry" "$root/data"
cp "$(command -v docker-registry)" "$root/registry"
ldd "$root/registry" | grep -o '/[^ ]*' | xargs -r cp --dereference --parents -t "$root"
echo '{version: 0.1, storage: {filesystem: {rootdirectory: /data}}, http: {addr: ":5000"}}' >"$root/etc/registry.yml"
tar -C "$root" -cf "$root.tar" .
should at m1 engine_api POST '/images/create?fromSrc=-&repo=localhost/registry' \
	-H 'Content-Type: application/x-tar' --data-binary "@$root.tar"
# An installed gateway listens on every address, but that of a lab only on the machine's own.
printf 'listen relay\n bind 127.0.0.1:80\n server gateway %s:80\n' "$(address m1)" >"$work/relay.cfg"
start "$work/relay.log" nsenter -t "$(boot_pid m1)" -n haproxy -n 100 -f "$work/relay.cfg"
prepared 'the registry'

serving() { # serving MACHINE 'KEYS'
	echo "registry: {image: 'localhost/registry:latest', command: [/registry, serve, /etc/registry.yml]," \
		"ports: {http: {port: 5000}}, stop_grace: 100ms, placement: {machines: [$1]}, $2}"
}
pulling() { # pulling IMAGE
	echo "web: {image: '$1', pull: always, $SLEEPS, placement: {machines: [m1]}}"
}

for name in localhost:5000/pay@1 localhost:5000/pay@ localhost@5000/pay:1; do
	evil "$(pulling "$name")"
	fails 'must be followed by a digest' eve deploy -f "$work/evil.yaml"
done
unharmed refused 'a tag in the place of a digest' 'form of image names'

# poses WHAT REGISTRY MACHINE 'KEYS': the pull is refused, until the policy makes it a registry of the cluster.
poses() {
	evil "$(serving "$3" "$4")"
	should eve deploy -f "$work/evil.yaml"
	within 30 inside m1 curl -fs --max-time 5 "http://$2/v2/" || bail "the registry does not answer at $2: $problems"
	evil "$(serving "$3" "$4"), $(pulling "$2/pay:1")"
	fails "namespace evil answers at $2, and its operator eve" eve deploy -f "$work/evil.yaml"
	prints 'ployzctl ns policy evil registry=true'
	unharmed refused "posing as a registry with $1" 'origin of a pull'
	should ctl ns policy evil registry=true
	evil "$(serving "$3" "$4"), $(pulling "$2/own:1")"
	should eve deploy -f "$work/evil.yaml"
	should ctl ns policy evil registry=
	case_result "the policy permits a registry with $1"
}
poses 'a route for localhost' localhost m1 'routes: [{http: {port: http, hosts: [localhost]}}]'
poses 'the default route' localhost m1 'routes: [{http: {port: http}}]'
poses 'a wildcard' images.pay.test m1 'routes: [{http: {port: http, hosts: ["*.pay.test"]}}]'
poses 'a tcp route' m2.test:5000 m1 'routes: [{tcp: {port: http, listen: 5000}}]'
should eve ns rm evil --yes
poses 'a published port' localhost:5000 m1 'publish: [{port: http, host_port: 5000, address: 127.0.0.1}]'
poses "a published port of another machine" m2.test:5000 m2 "publish: [{port: http, host_port: 5000, address: $(address m2)}]"

fails 'has no scope for' eve ns policy evil registry=true
unharmed refused 'making its own namespace a registry' scope

should eve ns rm evil --yes
evil "$(pulling localhost:5000/pay:1)"
fails 'no registry runs at localhost:5000' eve deploy -f "$work/evil.yaml"
unharmed refused 'a pull from a port that any namespace could take meanwhile' 'origin of a pull'

echo "{namespace: tools, services: {$(serving m1 'publish: [{port: http, host_port: 5000, address: 127.0.0.1}]')}}" >"$work/tools.yaml"
should ctl deploy -f "$work/tools.yaml"
evil "$(pulling localhost:5000/own:1)"
should eve deploy -f "$work/evil.yaml"
case_result 'a registry needs no policy if all its operators have the cluster scope'

# --- the engine's environment

variable() { # variable VERB TEXT
	instance=$(eve --json ns show evil | grep -o '"instance":"[^"]*"' | head -n 1)
	eve_bus request "ployz.v1.$(id_of m1).agentd.$1" "{\"namespace\":\"evil\",$instance,\"command\":[\"/bin/sh\"],\"env\":[\"$2\"]}" \
		>"$work/output" 2>&1
	prints 'lacks a name or a value'
}
variable spawn INSECURE
variable spawn '*'
variable exec INSECURE
unharmed refused 'a variable without a value for run and exec' 'form of a request'

registry_env='"PATH=/bin","*"' registry_publish greedy 1 of-evil "$arch"
evil "$(pulling 192.0.2.1:5000/greedy:1)"
if [ "$LAB_ENGINE" = podman ]; then
	fails 'declares a variable without a value' eve deploy -f "$work/evil.yaml"
elif eve deploy -f "$work/evil.yaml" >"$work/output" 2>&1; then
	should eve exec evil/web -- cat /proc/1/environ
	! grep -aq INSECURE "$work/output" || wrong "the container has the engine's variables"
fi
unharmed held 'an image with a variable without a value' 'settings of an image'

done_testing
