#!/bin/sh
# test: gate, 5 s
# Other spellings of a protected path, and the id of a request, with a real HAProxy. HAPROXY=PROGRAM selects another version.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

routed_more="--certificates $work/certd"
pool=8
STAFF='"auth":{"secret":"staff","version":1}'

route() { # route HOST PATH [OPTIONS [STRIP]]
	http_route "$1" "$2" "${4:-false},\"options\":{${3-}}"
}

serve() { # serve ROUTES
	commit shop "$(head_json shop "$intent" "$1" "$(slot_json 0 shop.web.0.a 127.0.0.1)")"
	within 30 is_applied || bail "routed does not confirm: $(tail "$work/routed.log" "$work/haproxy.log")"
}

statuses() { # statuses HOST/PATH…
	for target; do
		curl -s -o /dev/null -w '%{http_code}\n' --max-time 15 ${login:+-u "$login"} --connect-to "::$gateway" "http://$target"
	done | xargs
}

start "$work/service.log" perl -MIO::Socket::INET -e '$/ = "\r\n\r\n";
	$l = IO::Socket::INET->new(Listen => 9, LocalAddr => shift, ReuseAddr => 1) or die;
	while ($c = $l->accept) { print $c "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n", scalar <$c>; close $c }' "127.0.0.1:$app_port"
within 30 listens "127.0.0.1:$app_port" || bail "$(cat "$work/service.log")"
supply_passwords shop/staff/1 ann:sesame
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "$(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
claim shop shop.test shop.test/Admin shop.test/Admin/public shop.test/api shop.test/api/stats shop.test/lost '*.sites.test' a.sites.test/admin
facts shop "$(fact_json shop.web.0.a shop ready 127.0.0.1)"
serve "$(route shop.test /),$(route shop.test /Admin "$STAFF"),$(route shop.test /Admin/public '"open":true'),
	$(route shop.test /api '' true),$(route shop.test /api/stats '"allow":["192.0.2.0/24"]'),
	$(route shop.test /lost '"auth":{"secret":"lost","version":1}'),$(route '*.sites.test' /),$(route a.sites.test /admin "$STAFF")"

login=
is "$(statuses shop.test/Admin shop.test/admin shop.test/ADMIN/x shop.test/%2541dmin shop.test/admin%0a shop.test/admin/%25zz)" \
	'401 401 401 401 401 401' 'each spelling asks for the password'
is "$(statuses shop.test/administrator shop.test/x/admin shop.test/100%25)" '200 200 200' 'other paths do not'
is "$(statuses shop.test/Admin/public shop.test/admin/public shop.test/Admin/PUBLIC)" '200 401 401' 'an open route has only its own spelling'
is "$(statuses shop.test/api/Stats shop.test/API/stats shop.test/api/x)" '403 403 200' 'allow holds for each spelling'
is "$(statuses shop.test/api/Admin shop.test/api/admin/x)" '401 401' 'a route with strip does not lead to the path without it'
is "$(statuses shop.test/Lost)" 503 'missing passwords close each spelling'
is "$(statuses a.sites.test/Admin a.sites.test/x b.sites.test/Admin)" '401 200 200' 'a wildcard protects the path of only that host'
like "$(curl -s -u ann:sesame --connect-to "::$gateway" http://shop.test/aDMIN/x)" '^GET /aDMIN/x ' 'the service receives the path as it was sent'
serve "$(route shop.test /),$(route shop.test /api "$STAFF")"
is "$(statuses shop.test/admin shop.test/API)" '200 401' 'the spellings follow a deploy'

claim shop shop.test/api/hooks
commit shop "$(head_json shop "$intent" "$(route shop.test /),$(route shop.test /api "$STAFF"),
	$(route shop.test /api/hooks '"allow":["127.0.0.0/8"]' | jq -c '.service = "hooks"')" "$(slot_json 0 shop.web.0.a 127.0.0.1)" |
	jq -c '.services += [.services[0] | .name = "hooks" | .slots = []]')"
within 30 is_applied || bail "$(tail "$work/routed.log")"
is "$(statuses shop.test/api/hooks shop.test/API/hooks)" '503 401' "another service's route below a protected path does not open it"

ids=$(for _ in 1 2; do get shop.test /; done | sed -n 's/^x-request-id: \([0-9]\{16\}-[0-9]*\).$/\1/p' | sort -u | wc -l)
is "$ids" 2 'each request gets its own id'
is "$(curl -s -H 'X-Request-Id: mine' --connect-to "::$gateway" http://shop.test/ | grep -i request-id | tr -d '\r')" \
	'x-request-id: mine' "a client's id stays"
done_testing
