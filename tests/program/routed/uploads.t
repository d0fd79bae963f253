#!/bin/sh
# test: gate, 8 s
# Refused, cancelled and truncated uploads between other visitors' requests, with a real HAProxy: no request becomes
# part of another. The cases are in tests/lib/uploads.py. HAPROXY=PROGRAM selects another version.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

secure=127.0.0.1:$(free_port)
h2c_port=$(free_port)
routed_more="--gateway-https $secure --certificates $work/certd
	--gateway-fallback-http 127.0.0.1:$app_port --gateway-fallback-proxy-protocol=no"
pool=8

# serve NAMESPACE HOST OPTIONS: commits one route to the service on $app_port.
serve() {
	claim "$1" "$2"
	facts "$1" "$(fact_json "$1.web.0.a" "$1" ready 127.0.0.1)"
	commit "$1" "$(head_json "$1" 1 "$(http_route "$2" / | sed "s/}\$/,\"options\":{$3}}/")" \
		"$(slot_json 0 "$1.web.0.a" 127.0.0.1)")"
}

: >"$work/notes"
start "$work/services.log" python3 tests/lib/uploads.py serve "$app_port" "$h2c_port" "$work/notes"
within 30 listens "127.0.0.1:$app_port" || bail "$(cat "$work/services.log")"
supply_certificate plain.test
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "$(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
serve plain plain.test '"tls":"auto","plain":"serve"'
serve sticky sticky.test '"sticky":true'
app_port=$h2c_port
serve h2c h2c.test '"protocol":"h2c"'
# shellcheck disable=SC2119 # all namespaces
is_applied || bail "routed does not confirm: $(tail "$work/routed.log" "$work/haproxy.log")"
within 30 serves_serial "$secure" plain.test "$serial" || bail "$(tail "$work/routed.log" "$work/haproxy.log")"

diag "$("${HAPROXY:-haproxy}" -v | head -n 1)"
python3 tests/lib/uploads.py visit "${gateway#*:}" "${secure#*:}" "$work/notes" >"$work/rows" || bail 'the visitors have failed'
while read -r result name; do
	case $result in
	pass) pass "$name" ;;
	*) fail "$name" ;;
	esac
done <"$work/rows"
done_testing
