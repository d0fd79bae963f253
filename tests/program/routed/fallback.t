#!/bin/sh
# test: long, 90 s; needs: proxies
# A real HAProxy passes the hosts without a route to nginx, Caddy and Traefik, each with the settings of the manual.
. tests/lib/fixture.sh
. tests/lib/tap.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

VISITOR=127.0.0.77
pool=8
secure=127.0.0.1:$(free_port)
old_http=$(free_port) old_https=$(free_port) echo_port=$(free_port) tcp_port=$(free_port)
usual="--gateway-https $secure --certificates $work/certd --gateway-wait"
fallback="--gateway-fallback-http 127.0.0.1:$old_http --gateway-fallback-https 127.0.0.1:$old_https"
revision=0

# Each of these starts the proxy, which passes /echo to testsvc and all else to echo.pl. With `no`, it lacks the protocol.
nginx_start() {
	protocol=proxy_protocol
	[ "$1" = yes ] || protocol=
	cat >"$work/nginx.conf" <<-END
	daemon off; pid $work/nginx.pid; events {}
	http {
		access_log off;
		set_real_ip_from 127.0.0.1;
		real_ip_header proxy_protocol;
		port_in_redirect off;
		server {
			listen 127.0.0.1:$old_http $protocol;
			listen 127.0.0.1:$old_https ssl $protocol;
			ssl_certificate $work/old.test.pem; ssl_certificate_key $work/old.test.pem;
			proxy_http_version 1.1;
			location / { proxy_pass http://127.0.0.1:$echo_port; proxy_set_header X-Forwarded-For \$remote_addr; }
			location /echo { proxy_pass http://127.0.0.1:$app_port; proxy_set_header Upgrade \$http_upgrade; proxy_set_header Connection upgrade; }
		}
	}
	END
	start "$work/nginx.log" nginx -e stderr -c "$work/nginx.conf"
}

caddy_start() {
	protocol='listener_wrappers {
		proxy_protocol {
			allow 127.0.0.1/32
		}
		tls
	}'
	[ "$1" = yes ] || protocol=
	cat >"$work/Caddyfile" <<-END
	{
		admin off
		auto_https off
		http_port $old_http
		https_port $old_https
		default_bind 127.0.0.1
		servers {
			$(grep -o 'strict_sni_host [a-z]*' docs/visitors.md)
			$protocol
		}
	}
	http:// {
		reverse_proxy /echo 127.0.0.1:$app_port
		reverse_proxy 127.0.0.1:$echo_port
	}
	https:// {
		tls $work/old.test.pem $work/old.test.pem
		reverse_proxy 127.0.0.1:$echo_port
	}
	END
	start "$work/caddy.log" env HOME="$work" "$BUILD/proxies/bin/caddy" run --config "$work/Caddyfile"
}

traefik_start() {
	protocol='--entryPoints.web.proxyProtocol.trustedIPs=127.0.0.1 --entryPoints.websecure.proxyProtocol.trustedIPs=127.0.0.1'
	[ "$1" = yes ] || protocol=
	cat >"$work/traefik.yaml" <<-END
	tls: {certificates: [{certFile: $work/old.test.pem, keyFile: $work/old.test.pem}]}
	http:
	  routers:
	    plain: {rule: 'PathPrefix("/")', priority: 1, service: echo}
	    secure: {rule: 'PathPrefix("/")', service: echo, tls: {}}
	    sockets: {rule: 'Path("/echo")', service: sockets}
	$(grep '^    moved: {rule' docs/visitors.md)
	  middlewares:
	$(grep '^    moved: {ipAllowList' docs/visitors.md)
	  services:
	    echo: {loadBalancer: {servers: [{url: 'http://127.0.0.1:$echo_port'}]}}
	    sockets: {loadBalancer: {servers: [{url: 'http://127.0.0.1:$app_port'}]}}
	END
	# shellcheck disable=SC2086 # a list of options
	start "$work/traefik.log" "$BUILD/proxies/bin/traefik" --global.checkNewVersion=false --providers.file.filename="$work/traefik.yaml" \
		--entryPoints.web.address="127.0.0.1:$old_http" --entryPoints.websecure.address="127.0.0.1:$old_https" $protocol
}

visit() { # visit http|https HOST [PATH [CURL-OPTION…]]
	url=$1://$2${3-/}
	shift 2
	[ $# -eq 0 ] || shift
	curl -sS --max-time 5 --interface $VISITOR --cacert "$work/trusted.pem" --connect-to ":80:$gateway" --connect-to ":443:$secure" "$@" "$url" 2>&1
}

# Whether the old proxy answers, and takes this for the visitor's address.
sees() { # sees ADDRESS http|https HOST [PATH [CURL-OPTION…]]
	address=$1
	shift
	visit "$@" | grep -ix "x-forwarded-for: $address"
}

is_deployed() { # is_deployed http|https HOST
	visit "$1" "$2" / -i | grep -i '^x-name: shop'
}

problems() {
	status | jq -r '.. | objects | select(.kind == "fallback-failing") | tostring'
}

has_problems() { # has_problems COUNT REGEX
	[ "$(problems | grep -c "$2") $(problems | wc -l)" = "$1 $1" ]
}

restart_routed() {
	end_pid "$routed_pid"
	routed_start && is_applied || bail "$(cat "$work/routed.log")"
}

commit_shop() { # commit_shop ROUTES
	revision=$((revision + 1))
	commit shop "$(head_json shop $revision "$1" "$(slot_json 0 shop.web.0.a 127.0.0.2)")"
	is_applied shop || bail "$(applied shop; cat "$work/routed.log" "$work/haproxy.log")"
}

secure_route() {
	http_route "$1" / | sed 's/}$/,"options":{"tls":"local"}}/'
}

# keep HOST: sends requests over one TLS connection, until that ends. It sets $started.
keep() {
	# shellcheck disable=SC2016 # that shell expands them
	start "$work/kept-$1" sh -c 'while printf "GET / HTTP/1.1\r\nHost: $1\r\n\r\n"; do sleep 0.2; done |
		openssl s_client -quiet -connect "$2" -servername "$1"' sh "$1" "$secure"
	within 30 grep -q "$VISITOR\|127.0.0.1" "$work/kept-$1" || bail "$(cat "$work/kept-$1")"
}

bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "no streams: $(cat "$work/out")"
for wrong in 8080 localhost:8080 192.0.2.1:8080 127.0.0.1 "$gateway" "$secure"; do
	routed_more="$usual --gateway-fallback-https $wrong"
	run prepare
	like "$code $err" "^1 .*cannot use gateway-fallback-https '$wrong'" "the fallback cannot be $wrong"
done

start "$work/testsvc.log" testsvc --port "$app_port" --name shop
start "$work/echo.log" perl tests/cluster/https/echo.pl "127.0.0.1:$echo_port"
supply_pem old.test && supply_certificate shop.test && supply_certificate '*.wild.test' || bail "$(cat "$work/openssl.log")"
facts shop "$(fact_json shop.web.0.a shop ready 127.0.0.2)"

# --- the gateway waits for the ports of the old proxy
start "$work/before.log" busybox httpd -f -p "$gateway"
before=$started
start "$work/before.log" busybox httpd -f -p "$secure"
before_secure=$started
within 30 listens "$gateway" && within 30 listens "$secure" || bail "$(cat "$work/before.log")"
routed_more=$usual
prepare >"$work/out" 2>&1 && haproxy_start && routed_start || bail "$(cat "$work/out" "$work/haproxy.log" "$work/routed.log")"
is "$(status | jq -c '.ok | has("fallback")')" false 'the status has no fallback'
routed_more="$usual $fallback"
restart_routed
is "$(status | jq -c .ok.fallback)" "{\"http\":\"127.0.0.1:$old_http\",\"https\":\"127.0.0.1:$old_https\",\"proxy_protocol\":true,\"certificates\":[]}" \
	'  until one is set'
ok '  whose proxy must move' within 30 status_shows 'move the proxy that has the port'
ok '  and does not answer yet' within 30 has_problems 2 'does not answer: Connection refused' || diag "$(status)"
end_pid "$before"
end_pid "$before_secure"

# --- each proxy
for proxy in traefik caddy nginx; do
	if [ $proxy != nginx ] && ! command -v micromamba >/dev/null; then
		skip "$proxy is the fallback" 'micromamba is not installed'
		continue
	fi
	${proxy}_start no
	ok "$proxy without the PROXY protocol is a problem" within 30 has_problems 2 'does not accept .* with the PROXY' || diag "$(problems)"
	end_pid "$started"
	${proxy}_start yes
	proxy_pid=$started
	ok '  and with it none' within 30 has_problems 0 . || diag "$(problems; cat "$work/$proxy.log")"
	ok "  it sees the visitor's address" within 30 sees $VISITOR http old.test || diag "$(visit http old.test)"
	ok '  also with its own certificate' within 30 sees $VISITOR https old.test || diag "$(visit https old.test)"
	ok '  and whatever the visitor claims' sees $VISITOR http old.test / -H 'X-Forwarded-For: 127.0.0.1'
	ok '  it gets challenges' sees $VISITOR http old.test /.well-known/acme-challenge/0123456789012345678901234
	like "$(timeout --preserve-status 2 linger -w 1 -d 0 -H old.test "$gateway")" 'echoes [1-9].* cut 0 refused 0 wrong 0' '  and WebSockets'
	[ $proxy = nginx ] ||
		is "$(visit https old.test / -H 'Host: shop.example.com' -o /dev/null -w '%{http_code}')" 421 '  and refuses a reused connection for a host that has moved'
	[ $proxy = nginx ] || end_pid "$proxy_pid"
done
ok 'it gets TLS without a server name' sees $VISITOR https 127.0.0.1 / --insecure
ok '  and a request without a host' sees $VISITOR http old.test / --http1.0 -H Host:
like "$(visit http old.test //a/../b --path-as-is -H 'X-Real-IP: kept' | xargs)" 'GET //a/../b .*x-real-ip: kept' '  and each request as it was sent'

# --- a host changes sides
load -k 4 -n 2 -r 10 -H old.test "$gateway" / >"$work/load" 2>&1 &
load_pid=$!
end_later $load_pid
keep old.test
kept_old=$started
keep shop.test
kept_shop=$started
claim shop shop.test '*.wild.test' '*' "tcp/$tcp_port" "tcp/${secure#*:}"
ok 'a claimed host stays with the fallback' eval 'is_applied && sees $VISITOR http shop.test'
reloads=$(number_of reloads "$(status)")
commit_shop "$(secure_route shop.test)"
ok 'after its commit it reaches the service' within 30 is_deployed https shop.test
is "$(visit http SHOP.test. / -o /dev/null -w '%{http_code}') $(number_of reloads "$(status)")" "308 $reloads" '  in any spelling, without a reload'
ok '  and its connection to the fallback ends' within 30 gone "$kept_shop"
is "$(visit https shop.test / -H 'Host: old.test' -o /dev/null -w '%{http_code}')" 421 '  its connections serve no host of the fallback'

keep a.wild.test
commit_shop "$(secure_route shop.test),$(secure_route '*.wild.test'),$(http_route '*' /),$(tcp_route "$tcp_port"),$(tcp_route "${secure#*:}")"
isnt "$(number_of reloads "$(status)")" "$reloads" 'a commit with a wildcard needs a reload'
ok '  and the old process ends the connection of its host' within 30 gone "$started"
ok '  which reaches the service' within 30 is_deployed https a.wild.test
ok 'a default route gets no host of the fallback' sees $VISITOR http old.test
ok 'a tcp route does not get its port' sees $VISITOR https old.test
commit_shop ''
ok 'a host without its route returns to the fallback' sees $VISITOR https shop.test / --insecure
ok "the other host's connection has lasted" alive "$kept_old"
kill -TERM $load_pid
wait $load_pid
is $? 0 '  and none of its requests has failed' || diag "$(cat "$work/load")"

# --- the proxy's certificates
# sites_start DAYS: nginx has the layout of Nginx Proxy Manager, and the lines of the manual for it.
sites_start() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -days "$1" -keyout "$work/site.key" \
		-addext subjectAltName=DNS:a.test,DNS:b.test -out "$work/site.crt" 2>"$work/openssl.log" || bail "$(cat "$work/openssl.log")"
	guide=$(sed -n "/^Nginx Proxy Manager/,/^For/ { s/listen 80/listen 127.0.0.1:$old_http/; s/listen 443/listen 127.0.0.1:$old_https/; /^    /p; }" docs/visitors.md)
	cat >"$work/nginx.conf" <<-END
	daemon off; pid $work/nginx.pid; events {}
	http {
		access_log off;
		set_real_ip_from 127.0.0.1;
		real_ip_header X-Real-IP;
		server { listen 127.0.0.1:$old_http; listen 127.0.0.1:$old_https ssl; ssl_certificate $work/old.test.pem; ssl_certificate_key $work/old.test.pem; return 444; }
		server {
			listen 127.0.0.1:$old_http; listen 127.0.0.1:$old_https ssl; server_name a.test b.test;
			ssl_certificate $work/site.crt; ssl_certificate_key $work/site.key;
			location / { proxy_pass http://127.0.0.1:$echo_port; proxy_set_header X-Forwarded-For \$remote_addr; }
			$(echo "$guide" | tail -n 1)
		}
		$(echo "$guide" | head -n 1)
	}
	END
	end_pid "$proxy_pid"
	start "$work/nginx.log" nginx -e stderr -c "$work/nginx.conf"
	proxy_pid=$started
}
expiring() {
	status | jq -r '[.. | objects | select(.kind == "fallback-expiring") | .object] | join(" ")'
}
has_expiring() {
	[ "$(expiring)" = "$1" ]
}
sites_start 13
ok "Nginx Proxy Manager's layout gets the visitor's address" within 30 sees $VISITOR http a.test / -H 'X-Real-IP: 10.0.0.1' || diag "$(cat "$work/nginx.log")"
is "$(expiring)" '' 'a certificate is not known before a visit with TLS'
ok '  which has the address too' eval 'sees $VISITOR https a.test / --insecure && sees $VISITOR https b.test / --insecure'
ok '  and then it is a problem that it ends in 13 days' within 30 has_expiring a.test || diag "$(status)"
is "$(status | jq -c '.ok.fallback.certificates | sort')" '["a.test b.test","old.test"]' 'the status has the names of each certificate'
sites_start 15
ok 'a renewal ends the problem' within 60 has_expiring ''

# --- without the protocol
routed_more="$routed_more --gateway-fallback-proxy-protocol=no"
restart_routed
ok 'a proxy that expects the protocol is then a problem' within 30 has_problems 2 'without the PROXY' || diag "$(problems)"
end_pid "$proxy_pid"
nginx_start no
ok '  and another takes visitors for local clients' within 30 sees 127.0.0.1 https old.test
ok '  also with HTTP' sees 127.0.0.1 http old.test
ok '  without a problem' within 30 has_problems 0 .
end_pid "$started"
ok '  until it ends' within 30 has_problems 2 'does not answer'

routed_more=$usual
restart_routed
commit_shop "$(http_route shop.test /)"
is "$(get_status old.test /)" 404 'without the settings, the gateway answers itself'
done_testing
