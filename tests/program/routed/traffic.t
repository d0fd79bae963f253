#!/bin/sh
# test: gate, 8 s
# The access log and the counters of a real HAProxy.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh

pool=8
tcp_port=$(free_port)
secure=127.0.0.1:$(free_port)
routed_more="--gateway-https $secure --certificates $work/certd"

logged() {
	within 30 grep -E "^access namespace=shop service=web instance=shop.web.0.a client=127.0.0.1 $1" "$work/haproxy.log" ||
		{ cat "$work/haproxy.log" && false; }
}

traffic() {
	bus "$bus_url" request ployz.v1.m1.routed.traffic "{\"namespaces\":[\"$1\"]}" 15
}

bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail 'cannot create the streams'
backend 127.0.0.11
claim shop shop.test own.test "tcp/$tcp_port"
facts shop "$(fact_json shop.web.0.a shop ready 127.0.0.11)"
passed=$(http_route own.test / 'false,"options":{"tls":"passthrough"}')
commit shop "$(head_json shop 1 "$(http_route shop.test /),$(tcp_route "$tcp_port"),$passed" "$(slot_json 0 shop.web.0.a 127.0.0.11)")"
prepare
haproxy_start
routed_start
ok 'the routes are served' within 30 is_applied
unlike "$(cat "$run_dir/haproxy.cfg")" 'log stdout' 'by default, the configuration has no access log'

end_pid "$routed_pid" 30
routed_more="$routed_more --gateway-access-log"
routed_start
within 30 grep -q 'log stdout' "$run_dir/haproxy.cfg"
ok 'a restart of routed turns it on' within 30 is_applied
get shop.test '/sub/?token=secret' >/dev/null
ok 'a request is logged without its query' logged '.* status=200 .* id=[0-9]{16}-[0-9]+ method=GET host="shop.test" client_id="-" path="/sub/"$'
get shop.test '/a"b' >/dev/null
ok 'a quote is escaped' logged '.* status=404 .* path="/a(\\"|#22)b"$'
curl -s "http://127.0.0.1:$tcp_port/" >/dev/null
ok 'a tcp connection is logged' logged "port=$tcp_port bytes=[1-9]"
curl -s --max-time 3 --connect-to "::$secure" https://own.test/
ok 'and one that is passed through' logged "port=${secure#*:} "

facts shop "$(fact_json shop.web.0.a shop failed 127.0.0.11)"
within 30 is_applied
is "$(get_status shop.test /)" 503 'a request finds no instance'
is "$(traffic shop | jq -c '.ok.ports[] | select(.http) | [.requests, .status_2xx, .status_4xx, .status_5xx]')" '[3,1,1,1]' \
	'the counters include it'
is "$(traffic blog)" '{"ok":{}}' 'another namespace has none'
done_testing
