#!/bin/sh
# test: soak, 690 s; needs: clients
# Two regions with a round trip of 150 ms and 1 % loss, on the fake engine: m1 and m2 are in eu, m3 and m4 in us. Each
# machine but m1 has a replica. MINUTES (10) is the time in which no alert may arrive.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

CLIENTS=2 # of each kind: with kept connections, and with a new one for each request

deploy_web() { # deploy_web VERSION [KEY]
	{ web_manifest shop 3 "$1" && printf '    %s\n' 'placement: {machines: [m2, m3, m4]}' "${2-}"; } >"$work/shop.yaml"
	deploy "$work/shop.yaml"
	head_has shop >"$work/slots"
	for machine in m2 m3 m4; do
		awk -v id="$(id_of $machine)" -v machine=$machine \
			'$2 == id { print "s,^" $1 "$," machine ","; print "s,^" $3 "$," machine "," }' "$work/slots"
	done >>"$work/names"
}

uses() { # uses GATEWAY MACHINES
	[ "$(answers_of "$1" "http://$(address "$1")/?[1-12]" | sort -u | xargs)" = "$2" ]
}

resolved() { # resolved MACHINE: prints the machines in the order of its resolver's answer.
	on "$1" dns query web.shop.ployz.internal | awk '$3 == "A" || $2 == "A" { print $NF }' | sed -f "$work/names" | xargs
}

visit() { # visit GATEWAY
	start "$work/load-$1" load -k $CLIENTS -n $CLIENTS -r 5 -H shop.test "$(address "$1"):80" /
	echo "$started" >"$work/visitor-$1"
}

leave() { # leave GATEWAY: sets $failed to the number of failed requests, and $served to the machines that have answered.
	end_pid "$(cat "$work/visitor-$1")"
	diag "gateway of $1: $(cat "$work/load-$1")"
	failed=$(awk '$1 == "requests" { print $2 - $4 }' "$work/load-$1")
	served=$(tr ' ' '\n' <"$work/load-$1" | sed -n 's/=.*//p' | sed -f "$work/names" | sort -u | xargs)
}

is_healthy() {
	ctl doctor >"$work/doctor" 2>&1
}

unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY
engine_kept
lab_store=
lab_start 4 --engine "$work/engine"
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
for region in eu us; do
	must ctl region set $region compute
done
for label in m1=eu m2=eu m3=us m4=us; do
	must ctl machine label "${label%=*}" --region "${label#*=}"
done

deploy_web v1 'traffic: any'
ok 'with `traffic: any`, a gateway uses all regions' uses m1 'm2 m3 m4'
before=$(cat "$work/slots")
deploy_web v1
like "$(cat "$work/must.out")" 'traffic' 'the plan names the change of the key'
is "$(cat "$work/slots")" "$before" 'which replaces no container'
ok 'the gateway then stays in its region' uses m1 m2
must ctl rollback shop --yes
ok 'a rollback restores the key' uses m1 'm2 m3 m4'
deploy_web v1

for near in m1 m2; do
	for far in m3 m4; do
		must fault delay $near $far 75ms
		must fault loss $near $far 1
	done
done
host=$(address m1 | sed 's/[0-9]*$/254/'):$(free_port)
start "$work/listener.log" tests/lib/listener "$host" "$work/calls"
within 30 listens "$host" || bail "no listener: $(cat "$work/listener.log")"
within 60 is_healthy || bail "$(cat "$work/doctor")"
must ctl alert add ops --webhook "http://$host/ops" --heartbeat "http://$host/beat"

visit m1
visit m3
like "$(resolved m1), $(resolved m3)" '^m2 m[34] m[34], m[34] m[34] m2$' 'each resolver gives all addresses, the near ones first'
like "$(ctl route trace http://shop.test/ 2>&1 | tr -s '\n ' ' ')" 'm1.* 1 of 3 instances, and keeps 2 of other regions in reserve' \
	'the trace shows the reserve'
deploy_web v2
happens $((${MINUTES:-10} * 60)) grep -qs ' /ops' "$work/calls"
ok 'the checks of the alert run' within 90 grep -qs ' /beat' "$work/calls"
is "$(grep ' /ops' "$work/calls")" '' "no alert arrives in ${MINUTES:-10} min"
leave m1
is "$failed $served" '0 m2' 'no request in eu fails or crosses, also during a deploy'
leave m3
is "$failed $served" '0 m3 m4' 'nor one in us'

# While agentd is stopped, nothing restarts the container or reports its end.
visit m1
agentd=$(cat "$lab/m2/run/agentd.pid")
container=http://engine/containers/$(engine_has m2 | cut -d ' ' -f 2)
must inside m2 kill -STOP "$agentd"
must curl -fsS --unix-socket "$lab/m2/run/docker.sock" -X POST "$container/stop"
ok 'when the near container dies, both far ones answer the next requests' uses m1 'm3 m4'
like "$(ctl route ls)" 'accepts no connection' 'and the list of routes says why'
must curl -fsS --unix-socket "$lab/m2/run/docker.sock" -X POST "$container/start"
must inside m2 kill -CONT "$agentd"
ok 'requests return with the container' within 60 uses m1 m2
leave m1
ok 'only requests in flight have failed' test "$failed" -le $((2 * CLIENTS))

visit m1
must fault kill m2
ok 'when the near machine dies, the far replicas answer the next requests' uses m1 'm3 m4'
must fault start m2
ok 'requests return with the machine' within 120 uses m1 m2
ok 'whose own gateway stays near after its boot' within 60 uses m2 m2
leave m1
ok 'only requests in flight have failed' test "$failed" -le $((2 * CLIENTS))

visit m1
must within 60 ctl machine label m1 --region us
ok 'a gateway follows its new label' within 30 uses m1 'm3 m4'
like "$(resolved m1)" '^m[34] m[34] m2$' 'and so does its resolver'
leave m1
is "$failed" 0 'without a failed request'
done_testing
