#!/bin/sh
# test: gate, 8 s
# The password and the cookie of a branch, with a real HAProxy. HAPROXY=PROGRAM selects another version.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

secure=127.0.0.1:$(free_port)
routed_more="--gateway-https $secure --certificates $work/certd --gateway-trust 127.0.0.9 --log-level 7"
pool=8
LINEAGE=',"lineage":{"source":"shop","auth":true}'
PASSWORD="Authorization: Basic $(printf ann:sesame | base64)"
TOKEN='Authorization: Bearer token'
REFUSED='this route needs a user name and a password'

route() { # route HOST PATH VERSION [OPTIONS [STRIP]]
	http_route "$1" "$2" "${5-}" |
		sed "s|}\$|,\"options\":{\"auth\":{\"secret\":\"branch-auth\",\"version\":$3}${4:+,$4}}}|"
}

serve() { # serve NAMESPACE ROUTES [MORE]
	facts "$1" "$(fact_json "$1.web.0.a" "$1" ready 127.0.0.1)"
	commit "$1" "$(head_json "$1" 1 "$2" "$(slot_json 0 "$1.web.0.a" 127.0.0.1)" "${3-}")"
	is_applied "$1" || bail "routed does not confirm: $(tail "$work/routed.log" "$work/haproxy.log")"
}

serve_branch() { # serve_branch VERSION
	serve pr "$(route pr.test / "$1" '"tls":"auto","plain":"serve"'),$(route pr.test /api "$1" '' true),
		$(route '*.pr.test' / "$1"),$(route sticky.test / "$1" '"sticky":true'),
		$(route moved.test / "$1" '"redirect":"http://pr.test"'),$(route page.test / "$1" '"redirect":"http://pr.test/a"')" \
		"$LINEAGE"
}

# visit HOST[/PATH] [ARGUMENT…] and visit_tls [ARGUMENT…] print the body, and keep the headers of the response.
visit() {
	target=$1
	shift
	curl -s --max-time 15 -D "$work/headers" --connect-to "::$gateway" "$@" "http://$target"
}

visit_tls() {
	curl -s --max-time 15 -D "$work/headers" --cacert "$work/trusted.pem" --connect-to "::$secure" "$@" https://pr.test
}

header() { # header NAME: prints its values in the last response, joined by `|`.
	tr -d '\r' <"$work/headers" | sed -n "s/^$1: //Ip" | paste -sd '|'
}

new_cookie() {
	header set-cookie | grep -o '[A-Za-z_-]*ployz-auth=[^;]*'
}

admits() { # admits HOST HEADER
	[ "$(visit "$1" -H "$2")" = nothing ]
}

start "$work/service.log" python3 tests/lib/echo-headers.py "$app_port"
within 30 listens "127.0.0.1:$app_port" || bail "$(cat "$work/service.log")"
supply_certificate pr.test
supply_passwords pr/branch-auth/1 ann:sesame
supply_passwords shop/branch-auth/1 ann:sesame "$(openssl rand -hex 32)"
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "$(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
diag "$("${HAPROXY:-haproxy}" -v | head -n 1)"
claim shop shop.test
serve shop "$(route shop.test / 1)"
claim pr pr.test pr.test/api '*.pr.test' sticky.test moved.test page.test
# As in an upgrade from 0.5.0, the routes move to their pool while they are served.
serve pr "$(route pr.test / 1)"
serve_branch 1
within 30 serves_serial "$secure" pr.test "$serial" || bail "$(tail "$work/routed.log" "$work/haproxy.log")"

# --- without a cookie

is "$(visit shop.test -H "$PASSWORD" -b ployz-auth=1)" "a${PASSWORD#A}|cookie: ployz-auth=1" \
	"outside a branch, the service gets the password of a route's auth, and every cookie"
is "$(header set-cookie) $(header cache-control)" 'app=1 max-age=60' 'and its response is unchanged'
is "$(visit pr.test) $(visit pr.test -H "$PASSWORD")" "$REFUSED a${PASSWORD#A}" \
	'with the supply of an older certd, a branch does the same'

key=$(openssl rand -hex 32)
supply_passwords pr/branch-auth/1 ann:sesame "$key"
ok 'with a cookie key, the service does not get the password' within 30 admits pr.test "$PASSWORD"
cookie=$(new_cookie)
like "$(header set-cookie)" '^app=1\|ployz-auth=[0-9A-F]{64}; Path=/; HttpOnly; SameSite=Lax$' \
	"the cookie is set beside the service's own"
is "$(visit pr.test -u ann:wrong) $(header set-cookie)" "$REFUSED " 'a wrong password gets no cookie'
is "$(visit pr.test -H "$TOKEN")" "$REFUSED" 'a token alone is refused'
like "$(header www-authenticate)" '^Basic realm="pr.test"' 'with a request for the password'

# --- what the service gets

is "$(visit pr.test -b "$cookie" -H "$TOKEN")" 'authorization: Bearer token' 'with the cookie, it gets the token'
is "$(header set-cookie)" app=1 'the cookie is not set again'
is "$(header cache-control)" 'max-age=60|private' 'a shared cache may not store the response'
is "$(visit pr.test -b "$cookie" -H "$PASSWORD")" nothing 'it gets neither the cookie nor the password'
is "$(visit pr.test -b "$cookie" -u bob:own)" "authorization: Basic $(printf bob:own | base64)" 'it gets its own password'
is "$(visit pr.test -H "$PASSWORD" -H "$TOKEN") $(visit pr.test -H "$TOKEN" -H "$PASSWORD")" \
	'authorization: Bearer token authorization: Bearer token' 'of two headers, it gets its own'
is "$(visit PR.test:80/api/a -b "$cookie" -H "$TOKEN")" 'authorization: Bearer token' 'the cookie is for all routes of the host'

many=$(seq 300 | sed 's/.*/c&=&/' | paste -sd ';' | sed 's/;/; /g')
while IFS='|' read -r name sent got; do
	is "$(visit pr.test -H "Cookie: $sent")" "cookie: $got" "its cookies stay: $name"
done <<END
after ours|$cookie; a=1; b=2|a=1; b=2
around ours|a=1; $cookie; b=2|a=1; b=2
before ours|a=1; b=2; $cookie|a=1; b=2
without spaces|a=1;$cookie;b=2|a=1;b=2
with quotes and commas|a={"b":1, "c; d=%[src]\\n; $cookie; e=,|a={"b":1, "c; d=%[src]\\n; e=,
with similar names|my-ployz-auth=1; a=ployz-auth=2; $cookie; ployz-auth2=3|my-ployz-auth=1; a=ployz-auth=2; ployz-auth2=3
without a name or a value|a; b=;; $cookie; c|a; b=;; c
with one of ours from a parent domain|ployz-auth=other; a=1; $cookie|a=1
600 of them|$many; $cookie; $many|$many; $many
END
is "$(visit pr.test -H "$PASSWORD" -H 'Cookie: a=1' -H 'Cookie: b=2')" 'cookie: a=1|cookie: b=2' 'without ours, they are unchanged'
is "$(visit pr.test -H 'Cookie: a=1' -H "Cookie: $cookie" -H 'Cookie: b=2')" 'cookie: a=1; b=2' 'several headers are joined'
seq 17 | sed 's/.*/Cookie: c&=1/' >"$work/lines"
is "$(visit pr.test -H "$PASSWORD" -H "@$work/lines")" 'the request has more than 16 Cookie headers' 'none is dropped'

visit pr.test -b "a=1; $cookie" -H 'Connection: upgrade' -H 'Upgrade: websocket' -H 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==' >/dev/null
is "$(header x-got)" 'cookie: a=1' 'the cookie admits a WebSocket'
visit pr.test/away -H "$PASSWORD" >/dev/null
is "$(header location) $(new_cookie)" "/ $cookie" "the service's redirect sets the cookie"
is "$(visit moved.test/b) $(visit page.test/b)" "$REFUSED $REFUSED" "a route's redirect needs the password"
is "$(visit moved.test/b -H "$PASSWORD" -w '%{redirect_url}') $(visit page.test/b -H "$PASSWORD" -w '%{redirect_url}')" \
	'http://pr.test/b http://pr.test/a' 'and follows it'
visit sticky.test -H "$PASSWORD" -c "$work/jar" >/dev/null
like "$(visit sticky.test -b "$work/jar" | tr ' ;' '\n' | sort | paste -sd ' ') $(header set-cookie)" \
	'^ app=1 cookie: ployz-[0-9a-f]{8}=[0-9a-f]+ app=1$' 'a sticky route keeps its cookie'

# --- HTTPS

visit_tls -H "$PASSWORD" >/dev/null
secure_cookie=$(new_cookie)
like "$(header set-cookie)" '\|__Host-ployz-auth=[0-9A-F]{64}; Path=/; HttpOnly; SameSite=Lax; Secure$' 'over HTTPS, the cookie is secure'
is "$(visit_tls --http2 -w ' %{http_version}' -H "$TOKEN" -H 'Cookie: a=1' -H "Cookie: $cookie" -H "Cookie: $secure_cookie" \
	-H 'Cookie: b=2')" 'authorization: Bearer token|cookie: a=1; b=2 2' 'both cookies are removed from the headers of HTTP/2'
is "$(visit_tls -b "$cookie; __Host-$cookie")" "$REFUSED" 'a cookie that was sent in the clear is refused'
visit pr.test -H "$PASSWORD" -H 'X-Forwarded-Proto: https' --interface 127.0.0.9 >/dev/null
is "$(new_cookie)" "$secure_cookie" 'it is also secure behind a trusted proxy that ends TLS'

# --- invalid cookies

for forged in ployz-auth= "${cookie%?}" "${cookie}0" "ployz-auth=$(printf %064d 0)" "ployz-auth=$key" "a=$cookie" "x$cookie"; do
	is "$(visit pr.test -H "Cookie: $forged" -H "$TOKEN")" "$REFUSED" 'a forged cookie is refused'
done
is "$(visit sticky.test -b "$cookie") $(visit shop.test -b "$cookie")" "$REFUSED $REFUSED" 'so is that of another host'
visit a.pr.test -H "$PASSWORD" >/dev/null
other=$(new_cookie)
is "$(visit a.pr.test -b "$other") $(visit b.pr.test -b "$other")" "nothing $REFUSED" 'also below one wildcard'

end_pid "$routed_pid"
end_pid "$haproxy_pid"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
ok 'the cookie is valid after a restart, also without routed' admits pr.test "Cookie: $cookie"
routed_start || bail "$(cat "$work/routed.log")"

supply_passwords pr/branch-auth/1 bob:swordfish "$(openssl rand -hex 32)"
within 30 admits pr.test "Authorization: Basic $(printf bob:swordfish | base64)"
other=$(new_cookie)
ok 'other passwords of the same version give another cookie' within 30 admits pr.test "Cookie: $other"
is "$(visit pr.test -b "$cookie")" "$REFUSED" 'and end the former one'
supply_passwords pr/branch-auth/2 ann:sesame "$(openssl rand -hex 32)"
serve_branch 2
within 30 admits pr.test "$PASSWORD"
is "$(visit pr.test -b "$other")" "$REFUSED" 'so does a new version'
is "$(visit pr.test -b "$other" -H "$PASSWORD") $(new_cookie | wc -l)" 'nothing 1' 'the password replaces an outdated cookie'
serve_branch 3
like "$(visit pr.test -b "$(new_cookie)")" 'cannot check it safely yet' 'without the passwords, no cookie is valid'
is "$(cat "$work/routed.log" "$work/haproxy.log" "$state_dir"/* | grep -c "$key")" 0 'the key is neither logged nor saved'
done_testing
