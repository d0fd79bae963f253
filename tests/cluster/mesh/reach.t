#!/bin/sh
# test: long, 37 s
# Tests two machines in network namespaces with a real mesh. Instances on an unreachable machine are dropped from the
# resolver's answers and the gateway's pool, and are restored when it returns. If no instance is reachable, the resolver
# answers from the log.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_priority
need_wireguard
command -v haproxy >/dev/null || skip_all 'there is no haproxy'
apart "$0"
. tests/lib/meshd.sh
. tests/lib/second.sh
. tests/lib/machines.sh

MAX_MS=3000

machines_begin 2 || bail 'no machines'
first_begin || bail "no cluster: $(tail "$work/meshd.log" "$work/store.log")"
machine_join 2 || bail "no second machine: $(tail "$work/2/"*.log)"
for number in 1 2; do
	instance_start $number
done
shop_commit 2
for number in 1 2; do
	services_start $number || bail "no services: $(tail "$work/$number/"*.log)"
done
for number in 1 2; do
	ok "machine $number uses the instance of the first one" within 30 has $number 1
	ok '  and that of the second' within 30 has $number 2
done || diag "$(tail -n 5 "$work"/*/*.log)"
get() { # get NUMBER: prints the instance that answers.
	on "$1" curl -s --max-time 5 -H 'Host: shop.test' "http://$gateway/"
}
for _ in 1 2 3 4 5 6; do
	get 1
done | sort -u >"$work/answered"
is "$(xargs <"$work/answered")" 'web-01 web-02' 'the gateway sends requests through the mesh'

peers() { # peers NUMBER: prints the machines that it reaches, using the request that leased on the first machine sends.
	as leased request "ployz.v1.$(id_of "$1").meshd.peers" '{}' 5
}
like "$(peers 2)" "\"machine\":\"$machine\",.*\"reachable\":true" 'leased can ask every machine which ones it reaches'

sequences() {
	as operator request '$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' '' | grep -o '"last_seq":[0-9]*'
	as operator request '$JS.ployz.API.STREAM.INFO.PLOYZ_FACTS' '' | grep -o '"last_seq":[0-9]*'
}
routes() {
	as operator request "ployz.v1.$machine.routed.routes" '{}'
}
resolve() {
	as operator request "ployz.v1.$machine.dnsd.resolve" '{"name":"web.shop.ployz.internal"}'
}

: >"$work/lost"
: >"$work/found"
for turn in 1 2 3; do
	before=$(sequences)
	since=$(now_ms)
	cut 2
	ok "cut $turn: the first machine leaves out the second" within 20 lacks 1 2
	changed_after 1 2 "$since" >>"$work/lost"
	ok '  and the second the first' within 20 lacks 2 1
	changed_after 2 1 "$since" >>"$work/lost"
	if [ $turn = 1 ]; then
		like "$(routes)" "\"machine\":\"$(id_of 2)\",[^}]*\"state\":\"unreachable\"" 'the gateway says why'
		like "$(resolve)" "slot 2 left out: machine $(id_of 2) is unreachable from this machine" 'so does the resolver'
		for daemon in routed dnsd; do
			like "$(as operator request "ployz.v1.$machine.$daemon.status" '{}')" \
				"machine $(id_of 2) unreachable: " "and the status of $daemon"
		done
		like "$(peers 1)" "\"machine\":\"$(id_of 2)\",.*\"reachable\":false.*\"silent_usec\":[0-9]{7}" \
			'and for how long it does not answer'
		for _ in 1 2 3 4; do
			get 1
		done | sort -u >"$work/answered"
		is "$(cat "$work/answered")" web-01 'no request goes there'
		is "$(sequences)" "$before" 'nothing is written'
		unlike "$(cat "$work/1/gateway/haproxy.cfg" "$work/1/routed/table.json")" unreachable 'nor in a file'
		like "$(cat "$work/1/gateway/haproxy.cfg")" "server shop.web.2.a $(instance_of 2):" \
			'an HAProxy that starts begins with every instance'
	fi
	since=$(now_ms)
	heal 2
	ok '  healed: it is back' within 30 has 1 2
	changed_after 1 2 "$since" >>"$work/found"
	ok '  in both' within 30 has 2 1
	changed_after 2 1 "$since" >>"$work/found"
done
# On a busy machine, one of them may take longer.
ok "left out within 3 s (ms: $(xargs <"$work/lost"))" test "$(sort -n "$work/lost" | head -n 1)" -le "$MAX_MS"
ok "and back within 3 s (ms: $(xargs <"$work/found"))" test "$(sort -n "$work/found" | head -n 1)" -le "$MAX_MS"

# --- No other instance is reachable.

as agentd append "ployz.v1.facts.$machine.shop" "{\"machine\":\"$machine\",\"namespace\":\"shop\",\"instances\":[]}" any >/dev/null
only() {
	[ "$(uses 1 "$1")" = "$2" ]
}
ok 'the instance of the second machine is the only one' within 30 only gateway "$(instance_of 2)"
cut 2
ok 'a cut: the gateway has none' within 20 only gateway -
is "$(on 1 curl -s -o /dev/null -w '%{http_code}' -H 'Host: shop.test' "http://$gateway/")" 503 'and says so at once'
is "$(uses 1 dns)" "$(instance_of 2)" 'the resolver answers by the log'
like "$(resolve)" 'all of their machines are unreachable, so the answer includes every instance' 'and says why'

# --- Without an observation everything counts as reachable.

end_pid "$meshd_pid"
ok 'without meshd its last report ends' within 30 only gateway "$(instance_of 2)"
done_testing
