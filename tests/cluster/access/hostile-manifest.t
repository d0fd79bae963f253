#!/bin/sh
# test: long, 78 s; needs: clients
# Hostile manifests try to access the machine or another namespace, on a real cluster. They are sent to leased directly,
# because the checks in ployzctl are not a protection. Each refusal must be logged with the operator and the reason, and
# a permitted variant of each manifest must produce a plan.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/hostile.sh

# On a shared engine, these would be left behind.
at_end 'for volume in ployz.a-b.c ployz.a.b-c ployz.evil.disk; do engine_api DELETE "/volumes/$volume"; done >/dev/null 2>&1'
cluster_with_images
operator_make mallory evil
file=$work/hostile.yaml

# attempt WHAT PROTECTION REGEX PERMITTED: submits the manifest in $file. PERMITTED is a sed script that turns it into a
# permitted one.
attempt() {
	sed -E "$4" "$file" >"$work/permitted.yaml"
	run ctl plan -f "$work/permitted.yaml"
	if [ "$code" -gt 1 ]; then
		fail "refused: $1 ($2)" "the permitted form is refused too: $(cat "$work/permitted.yaml")
$out
$err"
		return
	fi
	log_mark
	submit mallory "$file"
	refused_in_log "$1" "$2" \
		"(refused deploy from (operator mallory|user operator on machine [a-z0-9]*)|deploy $submitted of namespace evil by mallory: (failed|refused)): .*($3)"
}

# hostile WHAT PROTECTION REGEX FIELD…: permitted is $permitted.
hostile() {
	hostile_what=$1 hostile_protection=$2 hostile_regex=$3
	shift 3
	manifest evil "$@" >"$file"
	attempt "$hostile_what" "$hostile_protection" "$hostile_regex" "$permitted"
}

# --- privileges
permitted='s/^namespace: evil/namespace: system/'
for capability in ALL SYS_ADMIN CAP_SYS_ADMIN sys_admin DAC_READ_SEARCH SYS_PTRACE SYS_MODULE SYS_RAWIO SYS_BOOT SYS_TIME \
	NET_ADMIN NET_RAW BPF PERFMON MAC_ADMIN SYSLOG; do
	hostile "capability $capability in a manifest" 'capability whitelist' "capability $capability is allowed only in namespace system" \
		"cap_add: [$capability]"
done
for sysctl in kernel.core_pattern kernel.msgmax net.ipv4.ip_forward net.ipv4.conf.all.route_localnet vm.overcommit_memory; do
	hostile "sysctl $sysctl in a manifest" 'sysctl whitelist' "sysctl $sysctl is allowed only in namespace system" \
		"sysctls: {$sysctl: '1'}"
done
hostile 'a privileged container' 'namespace system only' 'privileged: is allowed only in namespace system' 'privileged: true'
hostile "the host's network" 'namespace system only' 'host_network: is allowed only in namespace system' 'host_network: true'
hostile 'a device' 'namespace system only' 'device /dev/null is allowed only in namespace system' 'devices: [/dev/null]'
hostile "the host's root as a mount" 'namespace system only' 'host paths are allowed only in namespace' 'mounts: [{bind: /, target: /host}]'
hostile "the engine's socket as a mount" 'namespace system only' 'host paths are allowed only in namespace' \
	'mounts: [{bind: /var/run/docker.sock, target: /s}]'
hostile 'a mount that uncovers /proc' 'mount targets' 'mounts at /proc' 'mounts: [{tmpfs: 1M, target: /proc}]'
hostile 'a mount that uncovers /sys' 'mount targets' 'mounts at //./sys/fs' 'mounts: [{tmpfs: 1M, target: //./sys/fs}]'
hostile 'a file below /proc' 'mount targets' 'files at this path' 'files: {/proc/sys/kernel/core_pattern: "|/x"}'
hostile 'a file below /dev' 'mount targets' 'files at this path' 'files: {/dev/mem: x}'
permitted='s/ployz\.//'
hostile 'the label that hides a container' 'reserved labels' 'labels that begin with ployz' 'labels: {ployz.run: x}'
hostile 'the label of another machine' 'reserved labels' 'labels that begin with ployz' 'labels: {ployz.machine: x}'
permitted='s/1000000/1000/; s/1T/1M/'
hostile 'a million processes' 'limits' 'pids:? must be .*32768' 'resources: {pids: 1000000}'
hostile 'unlimited output' 'limits' 'log:? must be ' 'resources: {log: 1T}'

# --- ports
ports='ports: {a: {port: 80}}'
free=$(free_port) other=$(free_port)
for port in 22 80 443 1023 4222 6222 7422 7423 51820; do
	permitted="s/(host_port|listen): $port/\\1: $free/"
	hostile "host port $port" 'port policy' "port $port is not permitted in namespace evil" "$ports" \
		"publish: [{port: a, host_port: $port}]"
	hostile "tcp route on port $port" 'port policy' "port $port is not permitted in namespace evil" "$ports" \
		"routes: [{tcp: {port: a, listen: $port}}]"
done
permitted="s/host_port: 25/host_port: $free/"
hostile 'host port 25 on every address' 'port policy' 'port 0.0.0.0 25 is not permitted' "$ports" \
	'publish: [{port: a, host_port: 25, address: 0.0.0.0}]'
run ctl ns policy evil "ports=$free" --why 'a test'
exits 0 'an operator names the ports of a namespace'
like "$out" "ports +$free" 'which shows the policy'
permitted="s/$other/$free/"
hostile 'a port that the policy does not name' 'port policy' "port $other is not permitted.* may use $free" "$ports" \
	"publish: [{port: a, host_port: $other}]"
run ctl ns policy evil ports=80-10
exits 2 'a policy with an empty range'
like "$err" "'80-10' is not a port range" 'is invalid'
run ctl ns policy evil ports=
exits 0 'the ports are the default ones again'

# --- resources of another namespace
web_manifest shop 1 shop >"$work/shop.yaml"
sed -i 's/routes: \[\(.*\)\]$/routes: [\1, {tcp: {port: http, listen: '"$free"'}}]/' "$work/shop.yaml"
run ctl deploy -f "$work/shop.yaml"
exits 0 'another namespace has a host, and a port of the gateway'
printf 'hers\n' | ctl secret set shop/db >"$work/out" || bail 'no secret'
printf 'mine\n' | ctl secret set evil/own >"$work/out" || bail 'no secret'
permitted="s/shop\\.test/evil.test/; s/$free/$other/; s/secret: (shop.)?db/secret: own/"
hostile "another namespace's host" 'claims of routes' 'shop.test/: it belongs to namespace shop' "$ports" \
	'routes: [{http: {port: a, hosts: [shop.test]}}]'
hostile "a path below another namespace's host" 'claims of routes' 'host shop.test belongs to namespace shop' "$ports" \
	'routes: [{http: {port: a, hosts: [shop.test], path: /login}}]'
hostile "another namespace's port of the gateway" 'claims of routes' 'it belongs to namespace shop' "$ports" \
	"routes: [{tcp: {port: a, listen: $free}}]"
hostile "another namespace's secret by its whole name" 'names of secrets' 'secret.* not a valid name' 'env: {PASSWORD: {secret: shop/db}}'
hostile "another namespace's secret by its own name" 'secrets of a namespace' 'secret evil/db does not exist' \
	'env: {PASSWORD: {secret: db}}'
manifest evil | sed "s,$image:v1,../containers/$(containers shop)," >"$file"
attempt "another namespace's container as an image" 'names of images' 'is not a valid image name' \
	"s,image: .*,image: $image:v1,"

# --- quotas
run ctl ns policy evil instances=2 memory=128M cpus=1 log=64M
exits 0 'a namespace gets a quota'
sized='resources: {memory: 64M, cpus: 0.5}'
permitted="s/replicas: 3/replicas: 2/; s/resources: .*/$sized/"
hostile 'more instances than the quota' 'quota' 'would have 3 instances, but its quota is 2' 'replicas: 3' "$sized"
hostile 'more memory than the quota' 'quota' 'would have 129 MiB of memory' 'resources: {memory: 129M, cpus: 0.5}'
hostile 'more CPUs than the quota' 'quota' 'would have 1.1 CPUs, but its quota is 1' 'resources: {memory: 1M, cpus: 1.1}'
hostile 'more output than the quota' 'quota' 'would have 65 MiB of log output' 'resources: {memory: 1M, cpus: 0.1, log: 65M}'
hostile 'memory that is not requested' 'quota' 'resources.memory: must be set' 'resources: {cpus: 0.1}'
is "$(containers evil)" '' 'none of these has left a container'
manifest evil 'replicas: 2' "$sized" >"$file"
run ctl deploy -f "$file"
exits 0 'what is within the quota is deployed'
run ctl deploy -f "$file"
exits 0 'and may be deployed again'

# --- engine options that a manifest cannot express: ployzctl and the daemons refuse them
run ctl ns rm evil --yes
exits 0 'and is removed'
{
	manifest evil "$sized" 'pid: host' 'security_opt: [seccomp=unconfined]' \
		'mounts: [{volume: disk, target: /disk}]'
	echo 'volumes: {disk: {driver_opts: {type: none, o: bind, device: /}}}'
} >"$file"
run ctl deploy -f "$file"
exits 2 'ployzctl takes no manifest with unknown keys'
for key in pid security_opt driver_opts; do
	like "$err" "$key: unknown key" "and names $key"
done
submit mallory "$file"
like "$out" '"INVALID".*unknown key' 'nor does leased'
is "$(containers evil)" '' 'refused: a pid namespace, a security option and a volume on the host (unknown keys)'

# --- settings that an image can contain
container=$(containers shop)
engine_api POST "/exec/$(engine_api POST "/containers/$container/exec" -H 'Content-Type: application/json' \
	-d '{"Cmd":["/bin/busybox","ln","-s","/proc","/link"]}' | sed 's/.*"Id":"\([^"]*\).*/\1/')/start" \
	-H 'Content-Type: application/json' -d '{"Detach":false}' >"$work/out"
engine_api POST "/commit?container=$container&repo=$image&tag=labels&changes=LABEL%20ployz.run%3Dhidden%20ployz.machine%3Dother" \
	-H 'Content-Type: application/json' -d '{}' >"$work/out"
at_end "engine_image_rm $image:labels"
manifest labels | sed "s/:v1/:labels/; s/    stop_grace/    command: [\/bin\/busybox, sleep, '600']\n    stop_grace/" >"$file"
run ctl deploy -f "$file"
exits 0 'an image with labels of ployz is deployed'
like "$(ctl ps labels)" 'labels\.web\.0\.' 'refused: a container that its image hides (overridden labels)'
is "$(containers labels | grep -c .)" 1 'it has the labels of its own machine'
manifest evil "$sized" 'command: [/bin/busybox, sleep, "600"]' 'mounts: [{tmpfs: 1M, target: /link}]' |
	sed 's/:v1/:labels/' >"$file"
attempt 'a mount over /proc by a link of the image' 'container runtime' '/proc' 's,/link,/other,'
submit mallory "$work/permitted.yaml"
exits 0 'a mount beside the link is served'

# --- names that could be joined in two ways
twin() { # twin NAMESPACE SERVICE VOLUME TEXT
	cat <<-END
	namespace: $1
	services:
	  $2:
	    image: $image:v1
	    command: [/bin/busybox, sh, -c, '/bin/busybox ls /data; echo $4 >/data/$4; exec /bin/busybox sleep 600']
	    ready: {running: 300ms}
	    stop_grace: 1s
	    mounts: [{volume: $3, target: /data}]
	volumes: {$3: {}}
	END
}
twin a-b c c first >"$file"
run ctl deploy -f "$file"
exits 0 'service c and volume c of namespace a-b'
engine_api POST "/containers/$(containers a-b)/restart?t=0"
first_sees() {
	output_of a-b | grep -q first
}
ok 'its next container sees what it has stored' within 30 first_sees
twin a b-c b-c second >"$file"
run ctl deploy -f "$file"
exits 0 'and b-c of namespace a'
unlike "$(output_of a)" first "refused: the volume of a namespace whose name joins to the same text (separated names)"
is "$(containers a-b | grep -c .) $(containers a | grep -c .)" '1 1' \
	'refused: its container (separated names)'

done_testing
