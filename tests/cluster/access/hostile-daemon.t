#!/bin/sh
# test: long, 27 s; needs: clients
# An attacker uses a daemon's bus password to send requests that the daemon would never send, on a real cluster.
# tests/program/meshd/hostile-bus.t tries every subject.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/hostile.sh

cluster_with_images
machine=$(cat "$cluster_dir/etc/credentials/machine")
generation=$(sed -n 's/.*"generation":\([0-9]*\).*/\1/p' "$cluster_dir/state/meshd/store.json")

# --- leased's password, which may command agentd: in an ordinary namespace, and in `system`, where the same requests
# are permitted

# order NAMESPACE VERB FIELDS: sends a command of the deploy that open_deploy has opened.
order() {
	eval "order_opened=\$opened_$1"
	run as leased request "ployz.v1.$machine.agentd.$2" "$(printf \
		'{"namespace":"%s","epoch":1,"deploy":"d1","generation":%d,"opened":%d,%s}' \
		"$1" "$generation" "$order_opened" "$3")"
	case $out in
	'{"ok"'*) ;;
	*) code=1 ;;
	esac
}
open_deploy() { # open_deploy NAMESPACE
	eval "opened_$1=\$(as leased append ployz.v1.intent.namespace.$1 \"\$(printf \
		'{\"namespace\":\"$1\",\"writer\":\"d1\",\"epoch\":1,\"generation\":%d,\"deploy\":\"\",\"services\":[],
		\"open\":{\"deploy\":\"d1\",\"epoch\":1,\"generation\":%d}}' $generation $generation)\" any)"
	order "$1" lock "\"holder\":\"$machine\""
	exits 0 "with the password of leased a machine can be locked for namespace $1"
}
open_deploy thief
open_deploy system

# service FIELDS: prints a service that does nothing.
service() {
	printf '"service":{"name":"web","image":"%s:v1","command":["/bin/busybox","true"],%s}' "$image" "$1"
}

# stolen WHAT PROTECTION REGEX FIELDS [PERMITTED]: PERMITTED is what `system` may have instead of FIELDS.
slot=0
stolen() {
	slot=$((slot + 1))
	order system start "\"instance\":\"system.web.$slot.d1\",\"slot\":$slot,$(service "${5-$4}")"
	exits 0 "$1 in namespace system"
	log_mark
	order thief start "\"instance\":\"thief.web.$slot.d1\",\"slot\":$slot,$(service "$4")"
	refused_in_log "$1 by a request to agentd" "$2" \
		"refused start from user leased on machine $machine: cannot start service web of namespace thief: .*$3"
}
for capability in SYS_ADMIN DAC_READ_SEARCH SYS_PTRACE NET_ADMIN NET_RAW; do
	stolen "capability $capability" 'capability whitelist' "capability $capability is allowed only in namespace system" \
		"\"cap_add\":[\"$capability\"]"
done
stolen 'a privileged container' 'namespace system only' 'privileged: is allowed only in namespace system' '"privileged":true'
stolen "the host's network" 'namespace system only' 'host_network: is allowed only in' '"host_network":true'
stolen "the host's root as a mount" 'namespace system only' 'host paths are allowed only in namespace' '"mounts":[{"bind":"/","target":"/h"}]'
stolen 'kernel.core_pattern' 'sysctl whitelist' 'sysctl kernel.core_pattern' '"sysctls":{"kernel.core_pattern":"|x"}'
stolen 'a mount over /proc' 'mount targets' 'mounts at /proc' '"mounts":[{"tmpfs":"1M","target":"/proc"}]'
stolen 'the label that hides a container' 'reserved labels' 'labels that begin with' '"labels":{"ployz.run":"x"}' \
	'"labels":{"run":"x"}'
stolen 'host port 22' 'port policy' 'port 22 is not permitted' \
	'"ports":{"a":{"port":80}},"publish":[{"port":"a","host_port":22}]'
pre_deploy=$(service '"privileged":true,"pre_deploy":{"command":["/bin/busybox","true"]}')
order system run "$pre_deploy"
exits 0 'a privileged pre_deploy command in namespace system'
log_mark
order thief run "$pre_deploy"
refused_in_log 'a privileged pre_deploy command by a request to agentd' 'namespace system only' \
	"refused run from user leased on machine $machine: .*privileged: is allowed only in namespace system"

# named WHAT REGEX ID: an instance with this id.
named() {
	log_mark
	order thief start "\"instance\":\"$3\",\"slot\":0,$(service '"labels":{}')"
	refused_in_log "$1 by a request to agentd" 'separated names' "refused start from user leased on machine $machine: .*$2"
}
named "another namespace's instance" 'cannot start inside.web.0.d1' inside.web.0.d1
named 'a path as an instance' "'../../etc': the id is invalid" ../../etc
is "$(containers thief)" '' 'none of these has left a container'
order thief start "\"instance\":\"thief.web.0.d1\",\"slot\":0,$(service '"labels":{}')"
exits 0 'what a manifest may have is started'

for verb in lock fence; do
	log_mark
	run as leased request "ployz.v1.$machine.agentd.$verb" "$(printf \
		'{"namespace":"thief","epoch":4611686018427387904,"deploy":"d1","generation":%d,"opened":%d,"holder":"%s"}' \
		"$generation" "$opened_thief" "$machine")"
	case $out in
	'{"error"'*) code=1 ;;
	esac
	refused_in_log "$verb with an epoch after which there is none" 'limit of epochs' \
		"refused $verb from user leased on machine $machine: .*epoch:? must be"
done
manifest thief >"$work/thief.yaml"
run ctl deploy -f "$work/thief.yaml"
exits 0 'held: the next deploy of that namespace (limit of epochs)'

# --- placerd's password, which may not command agentd
run as placerd request "ployz.v1.$machine.agentd.start" "$(printf \
	'{"namespace":"system","epoch":1,"deploy":"d1","generation":%d,"opened":%d,"instance":"system.web.99.d1","slot":99,%s}' \
	"$generation" "$opened_system" "$(service '"privileged":true,"mounts":[{"bind":"/","target":"/h"}]')")" 1
ok "refused: a privileged container with the host's root by the password of placerd (permissions of the bus)" \
	within 30 grep -Eq "placerd\".* Subject \"ployz.v1.$machine.agentd.start\"" \
	"$cluster_dir/log/bus.log"

# --- agentd's password, used to report another machine's instance, or a service of the host as an instance
port=$(free_port)
start "$work/inner.log" testsvc --port "$port" --name inner
within 30 listens "127.0.0.1:$port" || bail 'no service at the loopback'
web_manifest shop 1 shop >"$work/shop.yaml"
run ctl deploy -f "$work/shop.yaml"
exits 0 'a service is deployed'
fact=$(as agentd last PLOYZ_FACTS "ployz.v1.facts.$machine.shop")

# report FACT: appends a fact as agentd, and waits until the gateway and the resolver have applied it.
report() {
	report_sequence=$(as agentd append "ployz.v1.facts.$machine.shop" "$1" any)
	for daemon in routed dnsd; do
		run as leased request "ployz.v1.$machine.$daemon.applied" "$(printf \
			'{"namespace":"shop","wanted":{"generation":%d,"facts":%d}}' "$generation" "$report_sequence")" 10
		like "$out" '^{"ok"' "$daemon has applied a forged fact"
	done
}
log_mark
report "$(echo "$fact" | sed "s/\"address\":\"[0-9.]*\"/\"address\":\"127.0.0.1\"/; s/\"port\":8080/\"port\":$port/")"
like "$(curl -s --max-time 10 -H 'Host: shop.test' "http://$gateway/")" 'this site has no ready instance' \
	"refused: requests of the gateway to the machine's loopback (subnet of a machine)"
is "$(ask web.shop.ployz.internal A)" '' 'refused: the name of a service for another address (subnet of a machine)'
ok 'the log of routed names who and what' \
	logged "machine $machine reports instance shop.web.0.[a-z0-9]* at 127.0.0.1, which is outside the machine's container"
report "$fact"
ok 'with its own address the instance is served' within 30 answers shop.test / shop
like "$(ask web.shop.ployz.internal A)" '^10\.101\.' 'and has its name'

done_testing
