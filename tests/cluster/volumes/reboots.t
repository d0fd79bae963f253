#!/bin/sh
# test: long, 226 s; needs: clients
# Two services that mount one volume run again after a restart of agentd and after a power failure: in every mode of the
# volume, with and without a secret file, a standby and a published port.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# service NAME READONLY: prints a service with the options $secret and $publish.
service() {
	port=$((port + 1))
	echo "  $1: {image: $image, pull: never, command: [/bin/testsvc], restart: always, stop_grace: 1s,"
	[ -z "$secret" ] || echo '    files: {/run/token: {secret: token}},'
	[ -z "$publish" ] || echo "    publish: [{port: http, host_port: $port}],"
	echo "    ports: {http: {port: 8080}}, placement: {machines: [m2]},"
	echo "    mounts: [{volume: data, target: /data, readonly: $2}]}"
}

namespace_add() {
	ns=$mode$secret$standby$publish
	namespaces="$namespaces $ns"
	[ -z "$secret" ] || echo sesame | ctl secret set "$ns/token" >"$work/out" 2>&1 || wrong "$(cat "$work/out")"
	{
		printf 'namespace: %s\nvolumes: {data: {mode: %s}}\nservices:\n' "$ns" "$mode"
		service a false
		service b "$([ "$mode" = exclusive ] && echo true || echo false)"
	} >"$work/$ns.yaml"
	succeeds deploy -f "$work/$ns.yaml"
	[ -z "$standby" ] || succeeds volume standby "$ns/data" --on m1
}

# processes: prints the pid and the namespace of each service's process, from /proc.
processes() {
	for pid in $(pgrep -x testsvc); do
		sed -n "s|.*/ployz\.\([a-z-]*\)\.data/_data /data .*|$pid \1|p" "/proc/$pid/mountinfo" 2>/dev/null
	done
}

# all_run: whether each namespace has two ready instances, and two processes that are not listed in $work/before.
all_run() {
	processes | grep -vxFf "$work/before" >"$work/now"
	ctl ps >"$work/ps" 2>&1
	for ns in $namespaces; do
		[ "$(grep -c " $ns\$" "$work/now")" -eq 2 ] && [ "$(grep -c "^$ns .* ready " "$work/ps")" -eq 2 ] ||
			echo "$ns"
	done >"$work/down"
	[ -s "$work/down" ] || return 0
	sleep 2
	return 1
}

come_back() { # come_back WHEN
	if ! happens 180 all_run; then
		diag "$(tail -n 20 "$lab/m2/log/agentd.log")"
		diag "the engine's /info: $(curl -sS --max-time 20 --unix-socket "$lab/m2/run/docker.sock" http://engine/info 2>&1 | cut -c -200)"
	fi
	for ns in $namespaces; do
		! grep -qx "$ns" "$work/down" || wrong "$(grep "^$ns " "$work/ps")"
		case_result "$ns: both services run $1"
	done
}

is_adopted() {
	[ "$(grep -c 'controlling .* instances' "$lab/m2/log/agentd.log")" -gt "$1" ]
}

disks_make m2
machines_start 2
port=9000 namespaces=
for mode in exclusive colocated shared; do
	for secret in '' -secret; do
		for standby in '' -standby; do
			for publish in '' -port; do
				# A shared volume cannot have a standby.
				[ "$mode$standby" = shared-standby ] || namespace_add
			done
		done
	done
done
case_result 'the namespaces are deployed'

processes >"$work/before"
adoptions=$(grep -c 'controlling .* instances' "$lab/m2/log/agentd.log")
inside m2 pkill -KILL -x agentd
within 60 is_adopted "$adoptions" || bail 'agentd does not restart'
# shellcheck disable=SC2046 # a list of pids
kill -KILL $(cut -d " " -f 1 "$work/before")
come_back 'after a restart of agentd and their exits'

processes >"$work/before"
sync -f "$lab/m2/engine"
power_cut m2
within 30 fault start m2
come_back 'after a power failure'
done_testing
