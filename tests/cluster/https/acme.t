#!/bin/sh
# test: long, 249 s; needs: https clients
# Certificates from pebble, which rejects half of all nonces, on three machines and under faults. knot serves the zone
# `example`, in which every name points to all machines unless it has a record of its own.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/https/https.sh

TSIG=c2VjcmV0LWZvci10aGUtdGVzdC16b25lLW9ubHktMDE=

knot_start() {
	mkdir "$work/knot"
	cat >"$work/knot/knot.conf" <<-END
	server:
	  listen: $outside@53
	  rundir: $work/knot
	database:
	  storage: $work/knot
	key:
	  - id: test
	    algorithm: hmac-sha256
	    secret: $TSIG
	acl:
	  - id: update
	    key: test
	    action: update
	zone:
	  - domain: example
	    file: $work/knot/zone
	    acl: update
	END
	{
		echo '@ 1 SOA ns test 1 60 60 600 1' && echo '@ 1 NS ns'
		printf '%s 1 A %s\n' ns "$outside" ca "$outside" wrong "$outside" first "$(address m1)"
		echo "six 1 A $(address m1)" && echo "six 1 AAAA fd70:6c6f:797a:$(address m1 | cut -d . -f 3)::254"
		for member in $members; do
			echo "* 1 A $(address "$member")"
		done
	} >"$work/knot/zone"
	echo "nameserver $outside" >"$work/resolv.conf"
	start "$work/knot.log" knotd -c "$work/knot/knot.conf"
	within 30 getent hosts ca.example || bail "$(cat "$work/knot.log")"
}

# pebble_start PORT [SETTINGS]: starts a CA, trusts its root, and sets $pebble_pid and $pebble_log.
pebble_start() {
	pebble_log=$work/pebble-$1.log
	printf '{"pebble":{"listenAddress":":%s","managementListenAddress":":%s","certificate":"%s","privateKey":"%s","httpPort":80%s}}' \
		"$1" $(($1 + 1)) "$work/ca.example.pem" "$work/ca.example.pem" "${2:+,$2}" >"$work/pebble.json"
	start "$pebble_log" env PEBBLE_WFE_NONCEREJECT=50 PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 \
		pebble -config "$work/pebble.json" -dnsserver "$outside:53"
	pebble_pid=$started
	within 60 curl -sf --cacert "$work/ca.pem" -o "$work/root" "https://ca.example:$(($1 + 1))/roots/0" ||
		bail "$(cat "$pebble_log")"
	cat "$work/root" >>"$work/trusted.pem"
}

acme_set() { # acme_set PORT [OPTION…]
	acme_port=$1
	shift
	run on m2 acme set --email ops@shop.example --directory "https://ca.example:$acme_port/dir" --ca "$work/ca.pem" "$@"
}

orders() {
	grep -c 'Added order' "$pebble_log"
}

is_ordering() { # is_ordering HOST MACHINE
	ctl --json cert ls | grep "\"host\":\"$1\".*\"state\":\"ordering\".*\"machine\":\"$(id_of "$2")\""
}

is_renewed() { # is_renewed HOST OLD-SERIAL
	renewed_serial=$(serial_of "$1") && [ "$renewed_serial" != "$2" ]
}

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
cluster_dir=$lab/$store
# shellcheck disable=SC2119 # it needs no option
https_start
DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image "$image:v1" || bail 'm1 takes no image'
outside=$(ip -o route get "$(address m1)" | sed 's/.* src \([0-9.]*\).*/\1/')
knot_start
supply_pem ca.example
mv "$work/trusted.pem" "$work/ca.pem"
pebble_start 14000

# --- settings
printf 'RFC2136_NAMESERVER=%s\r\nexport RFC2136_TSIG_KEY="test"\r\nRFC2136_TSIG_ALGORITHM=hmac-sha256.\r\nRFC2136_TSIG_SECRET=%s\r\nRFC2136_POLLING_INTERVAL=1\r\n' \
	"$outside" "$TSIG" >"$work/dns.env"
for provider in exec nosuch; do
	acme_set 14000 --dns $provider
	like "$code $err" "^2 .*cannot set up ACME: .*DNS provider '?$provider" "the provider $provider is refused"
done
acme_set 14000
exits 0 'acme set names the CA'
site wild 'hosts: ["*.wild.example"], tls: auto'
run ctl plan -f "$work/wild.yaml"
like "$code $out" 'wild.yaml:[0-9]+.*a wildcard needs a DNS provider' 'the plan refuses a wildcard without a DNS provider'

# --- the first certificate
site shop 'hosts: [shop.example], tls: auto'
deploys shop m2
exits 0 'a deploy obtains a certificate'
like "$err" 'certificate for shop.example: issued by Pebble' 'and shows that'
ok 'every gateway serves it when the deploy ends' served shop.example
like "$(curl -sI -H 'Host: shop.example' "http://$(address m3)/a")" '^location: https://shop.example/a' 'port 80 redirects'
like "$(echo | openssl s_client -connect "$(address m3):443" -servername shop.example -alpn h2 -CAfile "$work/trusted.pem" \
	-verify_return_error 2>&1 | grep -aE '^(ALPN|Verification)' | xargs)" 'Verification: OK ALPN protocol: h2' 'openssl agrees'
deploys shop m3
is "$code $(orders)" '0 1' 'another deploy places no order'
answer=$(curl -si -H 'Host: shop.example' "http://$(address m3)/.well-known/acme-challenge/a-token-of-the-service-itself")
unlike "$answer" 'itself\.|^location' 'the gateway neither answers nor redirects a challenge that Ployz has not ordered'
like "$answer" '^HTTP/1.1 (200|404)' '  and the service does answer'

# --- renewal under load; a relay adds TLS to each connection of the clients
cat >"$work/relay.cfg" <<END
listen relay
	mode tcp
	bind 127.0.0.1:8000
	server gateway $(address m2):443 ssl ca-file $work/trusted.pem sni str(shop.example) verifyhost shop.example no-ssl-reuse
END
start "$work/relay.log" haproxy -db -f "$work/relay.cfg"
within 30 listens 127.0.0.1:8000
gateway=127.0.0.1:8000
start "$work/linger.out" linger -w 1 -d 0 -H shop.example $gateway
linger_pid=$started
load_start shop.example
old=$(serial_of shop.example m2)
run on m3 cert renew shop.example
exits 0 'cert renew succeeds'
isnt "$(serial_of shop.example m2)" "$old" 'and has replaced the certificate when it ends'
load_end
load_was_clean 'no request fails meanwhile'
end_pid "$linger_pid"
like "$(cat "$work/linger.out")" '^handshakes 1 echoes [1-9].* cut 0 refused 0 wrong 0$' 'a WebSocket stays open'

# --- a name that leads elsewhere
start "$work/elsewhere.log" perl tests/cluster/https/echo.pl "$outside:80"
before=$(orders)
site moved 'hosts: [wrong.example, right.example], tls: auto'
deploys moved
like "$code $err" "cannot obtain the certificate of wrong.example: its name points to $outside, .*no order was placed" \
	'a name that points elsewhere is reported'
is "$code $(($(orders) - before))" '1 1' 'the deploy exits with 1, and only the other host is ordered'
ok 'which is served' served right.example
ok 'doctor names the address' has_problem "wrong.example: its name points to $outside"
run ctl cert renew wrong.example --no-check
exits 1 'without the test, the order is placed and fails'
like "$err" "the order failed: unauthorized.*cert renew 'wrong.example' --no-check" 'the next step keeps the option'
ok "and doctor has the CA's reason" has_problem 'wrong.example: the order failed: unauthorized'
printf 'server %s\nzone example\ndel wrong.example\nsend\n' "$outside" | knsupdate -y "hmac-sha256:test:$TSIG"
run ctl cert renew wrong.example --no-check
ok 'the printed step works once the name is corrected' served wrong.example
ctl cert renew right.example --no-check >"$work/out" 2>&1 || bail "$(cat "$work/out")"
run ctl cert rotate --yes
exits 0 "an order without the test succeeds right after the account's key was replaced"

# --- an IPv6 address that refuses connections
site six 'hosts: [six.example], tls: auto'
deploys six
unlike "$err" 'no order was placed' 'an IPv6 address that refuses connections does not prevent the first order'
ctl ns rm six --yes >"$work/out" 2>&1 || bail "$(cat "$work/out")"

# --- wildcards
acme_set 14000 --dns rfc2136 --dns-env "$work/dns.env"
deploys wild
exits 0 'a wildcard is obtained through DNS'
ok 'and served' served any.wild.example

# --- the machine that orders loses its power
kill -STOP "$pebble_pid"
old=$(serial_of shop.example)
site first 'hosts: [first.example], tls: auto'
start "$work/first.out" ployzctl --dir "$lab/m2" deploy -f "$work/first.yaml"
within 30 is_ordering first.example m2 || bail "m2 does not order: $(ctl cert ls 2>&1)"
is "$(readable_keys)" '' 'during an order, no key is on a disk, in a log or in an argument'
unlike "$(grep -rlas -D skip "$TSIG" "$lab" /proc/[0-9]*/cmdline | grep -v /proc/)" . "nor are the provider's credentials"
fault kill m2 >/dev/null
kill -CONT "$pebble_pid"
ok 'another machine completes an order whose machine has died' within 90 served first.example m1 m3
fault start m2 >/dev/null
ok 'and that machine serves it when it is back' within 60 served first.example m2

# --- the CA is down
end_pid "$pebble_pid"
run ctl cert renew shop.example
like "$code $err" 'cannot renew the certificate of shop.example: the order failed: .*connection refused' \
	'a CA that is down is reported'
is "$code $(serial_of shop.example)" "1 $old" 'and the old certificate stays'
deploys shop
exits 0 'a deploy still succeeds'

# --- a CA with external accounts and a short validity: all three machines want each renewal
for namespace in moved wild first; do
	ctl ns rm $namespace --yes >"$work/out" 2>&1 || bail "$(cat "$work/out")"
done
pebble_start 14010 '"certificateValidityPeriod":75,"externalAccountBindingRequired":true,"externalAccountMACKeys":{"kid-1":"c2VjcmV0LWZvci10aGUtdGVzdC1hY2NvdW50LW9ubHk"}'
echo kid-1:c2VjcmV0LWZvci10aGUtdGVzdC1hY2NvdW50LW9ubHk >"$work/eab"
acme_set 14010 --eab "$work/eab"
if ! lego --help | grep -q LEGO_EAB_HMAC; then
	like "$err" 'cannot set up ACME: .* only as an argument' 'a binding is refused if lego would show its key'
	for member in $members; do
		echo 'eab-in-argument = yes' >>"$lab/$member/etc/ployz.conf"
		inside "$member" kill "$(cat "$lab/$member/run/certd.pid")"
	done
	within 60 eval 'acme_set 14010 --eab "$work/eab"; [ "$code" -eq 0 ]'
fi
exits 0 'acme set takes the binding'
ok 'a new CA issues without a further command' within 60 is_renewed shop.example "$old"
ok 'the certificate is renewed before its end' within 75 is_renewed shop.example "$(serial_of shop.example)"
like "$(orders) $(cat "$lab"/m?/log/certd.log | grep -c 'ordering .*:14010')" '^2 2$' 'with one order each time'
ok 'and is valid on every gateway' served shop.example

# --- a rate limit: pebble has none, so a proxy before it answers each order as Let's Encrypt would
limit_s=$(($(date +%s) + 3 * 86400))
printf '{"type":"urn:ietf:params:acme:error:rateLimited","status":429,"detail":"too many certificates, retry after %s UTC"}' \
	"$(date -ud "@$limit_s" '+%F %T')" >"$work/limit.json"
cat >"$work/limit.cfg" <<END
listen limit
	mode http
	bind :14020 ssl crt $work/ca.example.pem
	http-request return status 429 content-type application/problem+json file $work/limit.json if { path /order-plz }
	server pebble 127.0.0.1:14010 ssl verify none
END
start "$work/limit.log" haproxy -db -f "$work/limit.cfg"
within 30 listens 127.0.0.1:14020
acme_set 14020 --eab "$work/eab"
ok 'a rate limit is reported' within 60 has_problem "shop.example: the order failed: .*when the CA's limit has ended"
like "$(ctl --json cert ls)" "\"renew_s\":$((limit_s + 60))" 'and the next order waits for the time that it names'
done_testing
