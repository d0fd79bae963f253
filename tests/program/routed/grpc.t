#!/bin/sh
# test: long, 10 s; needs: frameworks
# A pause waits for a gRPC call, but not for a gRPC stream. HAPROXY=PROGRAM selects another version.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh

pool=8

call() { # call PATH
	start "$work/call.log" node tests/program/routed/grpc.mjs call "$gateway" "$1"
	within 30 grep -qx "$1" "$work/service.log" || bail "no call: $(cat "$work/call.log" "$work/service.log")"
}

drained_of_requests() { # drained_of_requests MS
	bus "$bus_url" request ployz.v1.m1.routed.drained "{\"instances\":[\"shop.web.0.a\"],\"wait_ms\":$1,\"streams_ms\":1}" 25
}

start "$work/service.log" node tests/program/routed/grpc.mjs serve 127.0.0.11 "$app_port"
within 30 listens "127.0.0.11:$app_port" || bail "$(cat "$work/service.log")"
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "$(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
claim shop rpc.test
facts shop "$(fact_json shop.web.0.a shop ready 127.0.0.11)"
commit shop "$(head_json shop 1 "$(http_route rpc.test / 'false,"options":{"protocol":"h2c"}')" "$(slot_json 0 shop.web.0.a 127.0.0.11)")"
within 30 is_applied || bail "$(tail "$work/routed.log" "$work/haproxy.log")"

call /watch
like "$(drained_of_requests 20000)" '"connections":1,"only_streams":true' "the drain ends during a server's stream"
call /upload
like "$(drained_of_requests 20000)" '"connections":2,"only_streams":true' "and during a client's stream without a response"
call /unary
like "$(drained_of_requests 2500)" '"connections":3}' 'but not while a call waits for its response'
done_testing
