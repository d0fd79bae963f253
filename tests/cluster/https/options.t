#!/bin/sh
# test: long, 51 s; needs: https
# Route options and certificates in a real HAProxy. The test writes the store's entries and certd's supply itself.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

secure=127.0.0.1:$(free_port)
tcp_port=$(free_port)
routed_more="--gateway-https $secure --certificates $work/certd --gateway-trust 127.0.0.77 --gateway-ipv6 ::1"
pool=8
revision=0
CHALLENGE=/.well-known/acme-challenge
TOKEN=abcdefghijklmnopqrstuvwxyz-_09

route() { # route HOST PATH [OPTIONS [STRIP]]
	printf '{"key":"%s","service":"web","port":"http","host":"%s","path":"%s","strip":%s,"options":{%s}}\n' \
		"$1$2" "$1" "$2" "${4:-false}" "${3-}"
}

# serve NAMESPACE ADDRESS [MORE]: commits the routes on standard input, with one instance at the address.
serve() {
	cat >"$work/routes"
	revision=$((revision + 1))
	sed 's/{"key":"\([^"]*\)".*/\1/; s,/$,,' "$work/routes" >"$work/keys"
	while read -r key; do
		claim "$1" "$key"
	done <"$work/keys"
	facts "$1" "$(fact_json "$1.web.0.a" "$1" ready "$2")"
	commit "$1" "$(head_json "$1" "$revision" "$(paste -sd, "$work/routes")" "$(slot_json 0 "$1.web.0.a" "$2")" "${3-}")"
}

applies() {
	# shellcheck disable=SC2119 # all namespaces
	is_applied || bail "routed does not confirm: $(applied) $(tail "$work/routed.log" "$work/haproxy.log")"
}

http() { # http HOST PATH [CURL-OPTION…]: prints the head and the body of the response.
	http_host=$1 http_path=$2
	shift 2
	curl -si --max-time 10 --path-as-is -H "Host: $http_host" "$@" "http://$gateway$http_path" | tr -d '\r'
}

https() {
	https_host=$1 https_path=$2
	shift 2
	curl -Ssi --max-time 10 --path-as-is --cacert "$work/trusted.pem" --connect-to "::$secure" "$@" \
		"https://$https_host$https_path" 2>&1 | tr -d '\r'
}

status_of() {
	"$@" | awk 'NR == 1 { print $2 }'
}

has_status() { # has_status STATUS COMMAND…
	has_wanted=$1
	shift
	[ "$(status_of "$@")" = "$has_wanted" ]
}

reloads() {
	number_of reloads "$(status)"
}

start "$work/echo.log" perl tests/cluster/https/echo.pl "127.0.0.2:$app_port"
start "$work/other.log" perl tests/cluster/https/echo.pl "127.0.0.3:$app_port"
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "$(cat "$work/out")"
prepare || bail 'routed --prepare has failed'
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"

# --- without TLS
supply_passwords shop/users/1 'ann:open sesame'
serve shop 127.0.0.2 ',"grants":[{"host":"paths.test","namespaces":["guest"]}]' <<END
$(route plain.test /)
$(route paths.test /)
$(route paths.test /public)
$(route api.test /v1)
$(route www.test / '"redirect":"https://plain.test/"')
$(route old.test /docs '"redirect":"https://plain.test/a;b|c?d=e"')
$(route old.test /cut '"redirect":"https://plain.test"' true)
$(route admin.test /)
$(route admin.test /admin '"auth":{"secret":"users","version":1}')
$(route '*.sites.test' /)
$(route a.sites.test /admin '"auth":{"secret":"users","version":1}')
$(route unknown.test / '"auth":{"secret":"absent","version":1}')
$(route office.test / '"allow":["127.0.0.8/30","192.0.2.0/23","::1","127.0.0.77"]')
$(route slow.test / '"timeout":"500ms"')
{"key":"tcp/$tcp_port","service":"web","port":"http","listen":$tcp_port}
END
cp "$work/routes" "$work/shop"
applies
before=$(reloads)
ok 'without a route that has TLS, the HTTPS port stays free' eval "! listens $secure"
like "$(http www.test '/a%20b?c=d')" '^location: https://plain.test/a%20b\?c=d$' 'a redirect to a host keeps path and query'
like "$(http old.test /docs/x)" '^location: https://plain.test/a;b\|c\?d=e$' 'a redirect to a page is exact'
like "$(http old.test /cut/x)" '^location: https://plain.test/x$' 'strip applies to a redirect'
like "$(http admin.test /admin/x)" '^www-authenticate: Basic realm="admin.test"' 'auth asks for a password'
is "$(status_of http admin.test /admin -u 'ann:open sesame')" 200 'the right one passes'
is "$(status_of http admin.test /admin -u ann:wrong) $(status_of http admin.test /other)" '401 200' \
	'a wrong one does not, and other paths need none'
for path in //admin /./admin /x/../admin /%61dmin '/admin;x' /admin%2fx /%2fadmin '/admin\x' '/x/..;/admin'; do
	like "$(status_of http admin.test "$path")" '^40[01]$' "$path does not get around the password"
done
for target in '*/../admin' admin.test/../admin; do
	is "$(status_of http admin.test / --request-target "$target")" 400 "nor does the target $target"
done
is "$(status_of http admin.test/admin /x) $(status_of http unknown.test /)" '400 503' \
	'a path in Host selects no route, and a route whose passwords are missing is closed'
is "$(for path in /admin '/admin;x' /admin%2fx /other; do status_of http a.sites.test "$path"; done | xargs)" \
	'401 400 400 200' 'a wildcard is no way around a password'
is "$(for last in 7 8 11 12; do status_of http office.test / --interface "127.0.0.$last"; done | xargs)" \
	'403 200 200 403' 'allow admits exactly its network'
is "$(for from in 77 1; do status_of http office.test / --interface "127.0.0.$from" -H 'X-Forwarded-For: 192.0.3.9'; done | xargs)" \
	'200 403' 'and believes only a trusted load balancer'
is "$(status_of http office.test / --interface 127.0.0.77 -H 'X-Forwarded-For: [2001:db8::1]:44')" 403 \
	'whose own address does not replace one that cannot be parsed'
is "$(status_of http slow.test /slow) $(status_of http plain.test /slow)" '504 200' 'timeout applies to its route alone'
for path in /public/..%2fx '/public/..;/x' '/public/..\x' /public/%2e%2e%5Cx /public/a%2f..%2f..%2fx /public/%252e%252e%252fx; do
	is "$(status_of http paths.test "$path")" 400 "$path does not leave /public"
done
like "$(http paths.test /public/a..b%2Fc)" '^GET /public/a..b%2Fc ' 'other dots and encoded slashes pass'

serve guest 127.0.0.3 <<END
$(route paths.test /.well-known '"redirect":"https://guest.test/"')
$(route paths.test "$CHALLENGE")
$(route '*' / '"redirect":"https://default.test/x"')
END
applies
is "$(status_of http paths.test /.well-known/x) $(status_of http paths.test "$CHALLENGE/$TOKEN")" '308 200' \
	"a namespace with a grant does not get the owner's challenge"
like "$(applied guest)" 'the path is reserved for namespace shop' 'and its route for that path is reported'
is "$(status_of http nobody.test /) $(status_of http 192.0.2.1 /) $(status_of http api.test /other)" '308 308 404' \
	'the default route gets only hosts without a route'

sed '/"listen"/s/}$/,"options":{"proxy_protocol":true}}/' "$work/shop" >"$work/next"
{ route new.test / && route new.test /admin '"allow":["::1"]'; } >>"$work/next"
serve shop 127.0.0.2 <"$work/next"
applies
is "$(haproxy_command "show map $run_dir/haproxy-routes.map" | grep -o ' new.test/[a-z/]*' | xargs)" 'new.test/admin/ new.test/' \
	'a protected route is added before the open one above it'
like "$(curl -s --interface 127.0.0.5 "http://127.0.0.1:$tcp_port/")" '^proxied for 127.0.0.5$' \
	"proxy_protocol passes the client's address"
like "$(curl -s "http://[::1]:$tcp_port/")" '^proxied for ' 'a tcp route also listens on IPv6'
intent=$(bus "$bus_url" append ployz.v1.intent.pause.shop '{"namespace":"shop","paused":true,"message":"<b> \"%[src]\"; back at 5"}' any)
applies
like "$(http plain.test /)" '<p>&#60;b&#62; &#34;%\[src\]&#34;; back at 5</p>' 'a pause shows its message as text'
intent=$(bus "$bus_url" append ployz.v1.intent.pause.shop '{"namespace":"shop","paused":false}' any)
applies
is "$(status_of http plain.test /) $(reloads)" "200 $before" 'it ends, and no option has needed a reload'

# --- with TLS
supply_certificate one.test '"thumbprint":"thumb"'
supply_certificate both.test
supply_certificate grpc.test
supply_certificate '*.wild.test'
serve site 127.0.0.2 <<END
$(route one.test / '"tls":"auto","hsts":"1h"')
$(route both.test / '"tls":"local","plain":"serve"')
$(route both.test /cut '' true)
$(route '*.wild.test' / '"tls":"local"')
$(route later.test / '"tls":"auto"')
$(route later.test /admin '"auth":{"secret":"users","version":1}')
END
applies
ok 'the first route with TLS opens the HTTPS port' within 30 has_status 200 https one.test /
before=$(reloads)
out=$(https one.test / --interface 127.0.0.6 -H 'X-Forwarded-Proto: http')
like "$out" '^HTTP/2 200' 'with HTTP/2'
is "$(echo "$out" | grep -Ei '^(x-forwarded-(proto|for)|strict)' | sort | xargs)" \
	'strict-transport-security: max-age=3600 x-forwarded-for: 127.0.0.6 x-forwarded-proto: https' \
	"HSTS, the client's address and the scheme"
like "$(http one.test '/a?b')" "^location: https://one.test:${secure#*:}/a\\?b\$" 'HTTP is redirected'
is "$(status_of http one.test / --interface 127.0.0.77 -H 'X-Forwarded-Proto: https')" 200 \
	'unless a trusted load balancer has ended TLS'
like "$(http both.test /)" '^x-forwarded-proto: http$' 'or the route serves it'
like "$(https both.test /cut/x)" '^GET (https://both.test)?/x ' "a route without tls shares its host's"
is "$(status_of https a.wild.test /)" 200 'a wildcard is served'
is "$(http one.test "$CHALLENGE/$TOKEN" | tail -n 1)" "$TOKEN.thumb" 'the gateway answers the challenge'
is "$(status_of http one.test "$CHALLENGE/$TOKEN<b>") $(status_of http both.test "$CHALLENGE/$TOKEN")" '308 200' \
	'but reflects no other text, and leaves other hosts alone'
supply_certificate one.test "\"thumbprint\":\"thumb\",\"challenges_from_s\":$(($(date +%s) + 3600))"
ok 'while no order is due, a challenge reaches the service' within 30 eval \
	'http one.test "$CHALLENGE/$TOKEN" | grep "^GET $CHALLENGE/$TOKEN "'
supply_certificate one.test "\"thumbprint\":\"thumb\",\"challenges_from_s\":$(($(date +%s) + 3))"
ok 'the gateway answers again when one is' within 30 eval 'http one.test "$CHALLENGE/$TOKEN" | grep -x "$TOKEN.thumb"'
is "$(status_of http later.test /) $(status_of http later.test /admin)" '200 503' \
	'until its certificate arrives, a host is served over HTTP, except with a password'
like "$(https later.test /)" 'unrecognized name' "and gets no other host's certificate"

supply_item '{"name":"later.test","serial":"01","pem":"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"}'
supply_certificate one.test
ok 'a certificate that HAProxy refuses is reported' within 30 routes_show 'HAProxy has refused the certificate'
ok 'and another is replaced beside it' within 30 serves_serial "$secure" one.test "$serial"
is "$(reloads)" "$before" 'without a reload'
ok 'the old one is removed' within 30 eval '[ "$(haproxy_command "show ssl cert" | grep -c pem)" -eq 4 ]'
end_pid "$haproxy_pid"
for file in "$run_dir"/tls/*.pem; do
	echo damaged >"$file"
done
within 30 eval "! grep -qx damaged $run_dir/tls/*.pem"
haproxy_start
ok 'damaged files are repaired for the next start' within 30 serves_serial "$secure" one.test "$serial"

# --- gRPC: etcd and etcdctl are a real server and a real client
echo '127.0.0.1 localhost grpc.test' >"$work/hosts"
mount --bind "$work/hosts" /etc/hosts
start "$work/etcd.log" etcd --data-dir "$work/etcd" --listen-client-urls "http://127.0.0.4:$app_port" \
	--advertise-client-urls "http://127.0.0.4:$app_port"
serve rpc 127.0.0.4 <<END
$(route grpc.test / '"tls":"local","protocol":"h2c"')
END
applies
rpc() {
	ETCDCTL_API=3 etcdctl --endpoints "https://grpc.test:${secure#*:}" --cacert "$work/trusted.pem" "$@"
}
ok 'a gRPC call passes' within 30 rpc put colour blue
like "$(rpc lease revoke 1234 2>&1)" 'requested lease not found' 'and so does the status in its trailers'
is "$(reloads)" "$before" 'without a reload'

# --- pass-through
supply_pem own.test
cat >"$work/own.cfg" <<END
frontend own
	mode http
	timeout client 10s
	bind 127.0.0.5:$app_port accept-proxy ssl crt $work/own.test.pem
	http-request return status 200 content-type text/plain lf-string "own service for %[src]\n"
END
start "$work/own.log" haproxy -db -f "$work/own.cfg"
keep_asking() {
	until [ -e "$work/enough" ]; do
		status_of https one.test /
		echo
	done
}
start "$work/asked" keep_asking
within 30 grep -q 200 "$work/asked"
serve own 127.0.0.5 <<END
$(route own.test / '"tls":"passthrough","proxy_protocol":true')
END
applies
: >"$work/enough"
wait "$started"
is "$(grep . "$work/asked" | sort -u)" 200 'the first host that is passed through fails no request of another'
before=$(reloads)
serve own 127.0.0.5 <<END
$(route own.test / '"tls":"passthrough","proxy_protocol":true')
$(route second.test / '"tls":"passthrough","proxy_protocol":true')
END
applies
ok 'a second is passed through' within 30 serves_serial "$secure" second.test "$serial"
is "$(reloads)" "$before" 'without a reload'
ok 'a host is passed through by its name' within 30 serves_serial "$secure" own.test "$serial"
like "$(https own.test / --interface 127.0.0.6)" '^own service for 127.0.0.6$' "with the client's address"
is "$(https one.test / --interface 127.0.0.6 | grep -Ei '^x-forwarded-(proto|for)' | sort | xargs)" \
	'x-forwarded-for: 127.0.0.6 x-forwarded-proto: https' 'other hosts are served as before'
is "$(status_of http own.test /) $(status_of https one.test / -H 'Host: own.test')" '308 421' \
	'no request reaches it without its own TLS'
inner=$(sed -n 's/.*bind abns@\([^ ]*\).*/\1/p' "$run_dir/haproxy.cfg")
cat >"$work/forged.cfg" <<END
listen forged
	mode tcp
	bind 127.0.0.9:$app_port
	server inner abns@$inner send-proxy-v2
END
start "$work/forged.log" haproxy -db -f "$work/forged.cfg"
within 30 listens "127.0.0.9:$app_port"
unlike "$(secure=127.0.0.9:$app_port https one.test /)" '^HTTP' 'a local process cannot use the inner socket'

end_pid "$routed_pid"
routed_more="$routed_more --gateway-passthrough"
routed_start
applies
ok 'a restarted routed knows the refused certificate' routes_show 'HAProxy has refused the certificate'
before=$(reloads)
rm "$work/enough" "$work/asked"
start "$work/asked" keep_asking
within 30 grep -q 200 "$work/asked"
serve own 127.0.0.5 </dev/null
applies
like "$(https own.test /)" 'unrecognized name' 'the last host is no longer passed through'
route own.test / '"tls":"passthrough","proxy_protocol":true' >"$work/own"
serve own 127.0.0.5 <"$work/own"
applies
like "$(https own.test /)" '^own service' 'and is passed through again'
is "$(reloads)" "$before" 'both without a reload, with --gateway-passthrough'
serve shop 127.0.0.2 </dev/null
applies
: >"$work/enough"
wait "$started"
is "$(grep . "$work/asked" | sort -u) $(reloads)" "200 $((before + 1))" 'neither that nor the reload for a tcp route fails a request'

for namespace in own rpc site; do
	serve "$namespace" 127.0.0.2 </dev/null
done
applies
ok 'the last route with TLS frees the port' within 30 eval "! listens $secure"
unlike "$(cat "$work/routed.log" "$work/haproxy.log")" 'PRIVATE KEY' 'no key is logged'
done_testing
