#!/bin/sh
# test: long, 40 s; needs: agents clients
# `route trace` agrees with what curl gets from a real gateway: for many URLs, and with a fault at each step. Every
# trace runs with a read-only key.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

gates_make
secure=127.0.0.1:$(free_port)
tcp_port=$(free_port)
CHALLENGE=/.well-known/acme-challenge/abcdefghijklmnopqrstuvwxyz-_09
cluster_with_images --gateway-https "$secure"

# service NAMESPACE NAME ROUTE…: a service that answers with NAMESPACE/NAME in the header X-Name.
service() {
	cat <<-END
	  $2:
	    image: $image:v1
	    command: [/bin/testsvc, --name, $1/$2]
	    ports: {http: {port: 8080}}
	    ready: {http: {port: http, path: /health}, interval: 200ms, retries: 2, strict: true}
	    restart: "no"
	    stop_grace: 100ms
	    routes:
	END
	shift 2
	printf '      - %s\n' "$@"
}

http() { # http KEYS
	echo "http: {port: http, $1}"
}

trace() {
	ployzctl --context "$work/reader.conf" route trace "$@"
}

# fetched URL [CURL-OPTION…]: prints the service that has answered, the gateway's own status, or `closed`.
fetched() {
	case $1 in
	*:$tcp_port*) to=127.0.0.1:$tcp_port ;;
	[hH][tT][tT][pP][sS]:*) to=$secure ;;
	*) to=$gateway ;;
	esac
	url=$(echo "$1" | sed 's/^tcp:/http:/')
	shift
	curl -s -g -o /dev/null -D - --noproxy '*' --max-time 10 --path-as-is --cacert "$work/ca.pem" --connect-to "::$to" \
		"$@" "$url" | tr -d '\r' |
		awk 'NR == 1 { status = $2 } tolower($1) == "x-name:" { name = $2 } END { print name ? name : status ? status : "closed" }'
}

# traced URL: prints the same from the trace.
traced() {
	trace --json "$1" | perl -MJSON::PP -e '
		my $trace = decode_json(<STDIN>);
		my @statuses = map { $_->{what} =~ /\(status (\d+)\)/ } @{ $trace->{findings} };
		print $statuses[0] // ($trace->{cause} ? "closed" : "$trace->{namespace}/$trace->{service}")'
}

gets() { # gets URL RESULT
	[ "$(fetched "$1")" = "$2" ]
}

# agree: each line of the input is a URL and the result of both curl and the trace.
agree() {
	while read -r url expected; do
		is "$(fetched "$url") $(traced "$url")" "$expected $expected" "$url: $expected"
	done
}

# verdict URL CODE REGEX NAME: checks the exit code and the last line, which stays in $verdict.
verdict() {
	run trace "$1"
	verdict=$(echo "$out" | tail -n 1)
	like "$code $verdict" "^$2 [^ ]+ $3" "$4" || diag "$out$err"
}

# follow: runs the commands in the last verdict.
follow() {
	echo "$verdict" | grep -o '`ployzctl [^`]*`' | sed 's/`//g; s/^ployzctl //' >"$work/steps"
	ok 'the verdict has a command' test -s "$work/steps"
	while read -r step; do
		# shellcheck disable=SC2086 # a list of words
		run ctl $step
		exits 0 "\`ployzctl $step\` works"
	done <"$work/steps"
}

recovers() { # recovers URL SERVICE
	ok "curl reaches $2 again" within 30 gets "$1" "$2"
	ok 'and the trace passes' within 30 trace "$1"
}

echo 'ann:open sesame' >"$work/users"
must ctl secret set shop/users --file "$work/users"
{
	printf 'namespace: shop\ngrants: {granted.test: [guest]}\nservices:\n'
	service shop web "$(http 'hosts: [shop.test, alone.test]')" "$(http 'hosts: [shop.test], path: /api/v2')" \
		"$(http 'hosts: [secure.test], tls: local')" "$(http 'hosts: [both.test], tls: local, plain: serve')" \
		"$(http 'hosts: ["*.sites.test"], tls: local, plain: serve')" \
		"$(http 'hosts: [www.test], redirect: "http://shop.test"')" \
		"$(http 'hosts: [office.test], allow: [192.0.2.0/24]')"
	service shop api "$(http 'hosts: [shop.test, paths.test, a.sites.test, early.late.test, granted.test], path: /api')" \
		"$(http 'hosts: ["*.narrow.test"], path: /api')" \
		"$(http 'hosts: [secure.test], path: /admin, auth: {secret: users}')" "tcp: {port: http, listen: $tcp_port}"
} >"$work/shop.yaml"
{
	printf 'namespace: guest\nservices:\n'
	service guest web "$(http 'hosts: ["*.late.test"]')" "$(http 'hosts: [granted.test], path: /.well-known')" 'http: {port: http}'
} >"$work/guest.yaml"
deploy "$work/shop.yaml"
must ctl operator add reader --read-only --file "$work/reader.conf"
ctl cert ca >"$work/ca.pem"

# --- no route
agree <<END
other.test 404
https://other.test closed
END
verdict other.test/a 1 'fails at step route: no route matches host other.test and path /a \(status 404\)' 'no route'
follow
verdict "tcp://shop.test:1" 1 'fails at step route: no route listens on port 1;' 'no tcp route'

# --- the choice of the route
deploy "$work/guest.yaml"
agree <<END
shop.test shop/web
http://shop.test/api shop/api
HTTP://SHOP.Test./api/ shop/api
shop.test:8080/api/x?a=b shop/api
shop.test?a=/api shop/web
shop.test/apix shop/web
shop.test/API shop/web
shop.test/api/v2/a shop/web
shop.test/api/v2/.. shop/api
shop.test//x/../%61pi shop/api
shop.test/api%2Fx shop/web
shop.test/a/..%2Fapi 400
shop.test/a/%252e%252e/api 400
shop.test/a/..;/api 400
alone.test/a/..%2Fapi shop/web
paths.test/api shop/api
paths.test/other 404
b.sites.test shop/web
a.sites.test/api shop/api
a.sites.test/other shop/web
c.b.sites.test guest/web
sites.test guest/web
a.narrow.test/api shop/api
a.narrow.test/other 404
other.late.test guest/web
early.late.test/api shop/api
early.late.test/other 404
granted.test/.well-known/a guest/web
granted.test$CHALLENGE 404
other.test/api guest/web
192.0.2.1/a guest/web
[2001:db8::1]/a guest/web
www.test/a 308
office.test 403
secure.test 308
secure.test$CHALLENGE shop/web
both.test shop/web
https://both.test shop/web
https://Secure.Test.:8443/a?b shop/web
https://secure.test/admin/a 401
https://secure.test/admin;a 400
https://b.sites.test shop/web
https://a.sites.test/api shop/api
https://shop.test closed
tcp://any.test:$tcp_port shop/api
shop.test:$tcp_port/ shop/api
END
is "$(fetched https://secure.test/admin/a -u 'ann:open sesame')" shop/api 'a client with the password reaches the service'
like "$(trace https://secure.test/admin/a)" 'leads to port http of shop/api$' 'that the trace names'
verdict https://secure.test 0 'passes every step;' 'a URL that works'

# --- TLS that is passed through. testsvc does not answer a handshake, so the gateway keeps the connection open.

# Prints the services of namespace vault to which the gateway has a connection.
connected() {
	ctl --json route ls | perl -MJSON::PP -e '
		print "vault/$_->{service}\n" for grep { $_->{namespace} eq "vault" && $_->{servers}[0]{connections} }
			@{ decode_json(<STDIN>)->{routes} }' | sort -u
}

{
	printf 'namespace: vault\nservices:\n'
	service vault named "$(http 'hosts: [vault.test, "*.vaults.test"], tls: passthrough')"
	service vault rest "$(http 'tls: passthrough')"
} >"$work/vault.yaml"
deploy "$work/vault.yaml"
while read -r url expected; do
	start "$work/curl.log" curl -s --noproxy '*' --connect-to "::$secure" "$url"
	within 30 eval 'connected | grep .'
	is "$(connected) $(traced "$url")" "$expected $expected" "$url: $expected"
	kill "$started"
	within 30 eval '! connected | grep .'
done <<END
https://vault.test/a vault/named
https://a.vaults.test vault/named
https://other.test vault/rest
END
agree <<END
vault.test 308
https://secure.test shop/web
https://b.sites.test shop/web
https://shop.test closed
https://a.late.test closed
END

# --- a pause
must ctl route pause shop
agree <<END
shop.test 503
www.test 503
other.test guest/web
tcp://any.test:$tcp_port shop/api
END
verdict shop.test 1 'fails at step route: the routes of namespace shop are paused' 'a pause'
follow
recovers shop.test shop/web

# --- a paused container
paused=$(ctl --json ps shop | sed -n 's/.*"id":"\(shop\.web\.[^"]*\)".*/\1/p')
for container in $paused; do
	engine_api POST "/containers/$container/pause" >/dev/null
done
within 30 eval 'trace shop.test | grep "fails at.*is paused"'
verdict shop.test 1 'fails at step instance: instance shop.web.* is paused in the engine' 'a paused container'
for container in $paused; do
	engine_api POST "/containers/$container/unpause" >/dev/null
done
recovers shop.test shop/web

# --- no certificate: nothing listens at the CA's address
verdict https://shop.test 1 'fails at step certificate: host shop.test has no route with `tls`' 'a host without TLS'
must ctl acme set --email ann@example.test --directory "https://127.0.0.1:$(free_port)/directory"
{
	printf 'namespace: late\nservices:\n'
	service late web "$(http 'hosts: [pending.example.com], tls: auto')"
} >"$work/late.yaml"
run ctl deploy -f "$work/late.yaml"
exits 1 'a deploy gets no certificate'
agree <<END
https://pending.example.com closed
pending.example.com late/web
END
verdict https://pending.example.com 1 'fails at step certificate: .*pending.example.com' 'a certificate that has not arrived'
verdict pending.example.com 0 'passes every step, with warnings' 'is a warning for HTTP'

# --- the gateway
keep_away routed
is "$(fetched shop.test)" shop/web 'HAProxy serves without routed'
verdict shop.test 1 'cannot be checked at step gateway: .*routed does not answer' 'and the trace does not claim a failure'
let_back routed
recovers shop.test shop/web

haproxy=$(pid_of gateway)
workers=$(cat "/proc/$haproxy/task/$haproxy/children")
# shellcheck disable=SC2086 # a list of pids
kill -STOP $workers
within 30 eval 'trace shop.test | grep "fails at"'
is "$(fetched shop.test --max-time 1)" closed 'a stalled HAProxy serves nothing'
verdict shop.test 1 'fails at step gateway: .*serves no route: HAProxy does not answer' 'and the trace names it'
# shellcheck disable=SC2086 # a list of pids
kill -CONT $workers
recovers shop.test shop/web

# --- the instance
must engine_api POST "/containers/$(containers shop api)/kill"
ok 'without its instance, a route answers 503' within 30 gets shop.test/api 503
within 30 eval 'ctl ps shop | grep " failed "'
verdict shop.test/api 1 'fails at step instance: instance shop.api.* failed' 'a stopped instance'
follow
recovers shop.test/api shop/api

# --- the probe
must get shop.test /sick
ok 'with a failing probe and ready.strict, a route answers 503' within 30 gets shop.test 503
verdict shop.test 1 'fails at step probe: instance shop.web.* unready: .*503' 'a failing probe'
follow

done_testing
