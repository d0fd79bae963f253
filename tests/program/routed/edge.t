#!/bin/sh
# test: gate, 50 s
# A real HAProxy behind a load balancer: the health path, changed settings, trusted proxies, `sticky` and `compress`. The
# instance of machine mN listens at 127.0.0.N.
. tests/lib/fixture.sh
. tests/lib/tap.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

for needed in nats-server haproxy curl perl openssl; do
	command -v "$needed" >/dev/null || skip_all "there is no $needed"
done
HEALTH=/.well-known/ployz/health
BALANCER=127.0.0.77
pool=8
port=$(free_port)
secure=127.0.0.1:$(free_port)
usual="--gateway-https $secure --certificates $work/certd"
routed_more=$usual
revision=0
alike= # further options of safe.test
instances='2 3 4'

settle() {
	is_applied shop || bail "$(applied shop; cat "$work/routed.log" "$work/haproxy.log")"
}

record() { # record SUBJECT JSON
	intent=$(bus "$bus_url" append "ployz.v1.intent.$1" "$2" any)
	settle
}

label() { # label NUMBER REGION [LIFE-CYCLE]
	record "member.m$1" "{\"id\":\"m$1\",\"life_cycle\":\"${3:-active}\",\"region\":\"$2\"}"
}

report() { # report NUMBER STATE
	seen=$(bus "$bus_url" append "ployz.v1.facts.m$1.shop" \
		"{\"machine\":\"m$1\",\"namespace\":\"shop\",\"instances\":[$(fact_json "a$1" shop "$2" "127.0.0.$1")]}" any)
	settle
}

route() { # route HOST OPTIONS
	http_route "$1" / | sed "s/}\$/,\"options\":{$2}}/"
}

commit_shop() { # commit_shop OPTIONS [,ROUTE]: the options are those of shop.test.
	revision=$((revision + 1))
	slots=$(for n in $instances; do echo "{\"slot\":$n,\"instance\":\"a$n\",\"machine\":\"m$n\"}"; done | paste -sd,)
	commit shop "$(head_json shop $revision "$(route shop.test "$1"),$(route safe.test "\"tls\":\"local\"$alike"),$(tcp_route "$port")${2-}" "$slots" |
		sed 's/"slots"/"near":true,&/')"
	settle
}

serve() { # serve NUMBER
	cat >"$work/instance$1.cfg" <<-END
	frontend instance
	mode http
	bind 127.0.0.$1:$app_port
	http-request return content-type text/html file $work/text if { path /text }
	http-request return content-type text/event-stream file $work/text if { path /events }
	http-request return content-type text/plain lf-string "%[req.fhdr(x-forwarded-for,1)] %[req.fhdr(x-forwarded-proto)]" if { path /client }
	http-request return content-type text/plain lf-string "%[req.fhdr(x-forwarded-host)]/%[req.fhdr(x-real-ip)]/%[req.fhdr(cf-connecting-ip)]" if { path /claims }
	http-request return content-type text/plain string "$1\n"
	END
	start "$work/instance.log" haproxy -db -f "$work/instance$1.cfg"
	echo "$started" >"$work/pid$1"
	within 30 listens "127.0.0.$1:$app_port" || bail "$(cat "$work/instance.log")"
}

restart_with() { # restart_with OPTIONS
	end_pid "$routed_pid"
	routed_more="$usual $1"
	routed_start || bail "$(cat "$work/routed.log")"
	within 30 is_applied shop || bail "$(cat "$work/routed.log")"
}

boot_without_routed() {
	end_pid "$routed_pid"
	end_pid "$haproxy_pid"
	prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
	unlike "$("${HAPROXY:-haproxy}" -c -f "$run_dir/haproxy.cfg" 2>&1)" 'WARNING|ALERT' 'the configuration causes no warning'
	haproxy_start || bail "$(cat "$work/haproxy.log")"
}

ask() { # ask PATH [CURL-OPTION…]
	ask_path=$1
	shift
	curl -s --max-time 15 -H 'Host: shop.test' "$@" "http://$gateway$ask_path"
}

health() {
	get_status any.test $HEALTH
}

is_ready() {
	[ "$(health)" = 200 ]
}

reloads() {
	number_of reloads "$(status)"
}

forwarded() {
	ask /client --interface $BALANCER -H 'X-Forwarded-For: 192.0.2.1, 192.0.2.2' -H 'X-Forwarded-For: 192.0.2.3'
}

used() { # used [CURL-OPTION…]: prints the machines that answer.
	ask '/?[1-60]' "$@" | sort -u | tr -d '\n'
}

# spread COUNT [CURL-OPTION…]: like `used`, but asks on until COUNT machines have answered. The gateway passes over an
# instance for as long as that has an open request of the load.
spread() {
	: >"$work/spread"
	within 10 has_spread "$@" >&2
	sort -u "$work/spread" | tr -d '\n'
}
has_spread() {
	spread_count=$1
	shift
	ask '/?[1-60]' "$@" >>"$work/spread"
	[ "$(sort -u "$work/spread" | wc -l)" -ge "$spread_count" ]
}

is_closed() {
	! listens "$gateway" && ! listens "$secure" && ! listens "127.0.0.1:$port"
}

seq 1000 >"$work/text"
supply_certificate safe.test
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # its arguments are optional
streams_make || bail "no streams: $(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"

# --- the health path
is "$(health)" 503 'a gateway without a table is not ready'
routed_start || bail "$(cat "$work/routed.log")"
within 30 is_applied shop || bail "$(cat "$work/routed.log")"
claim shop shop.test safe.test passed.test new.test "tcp/$port"
label 1 eu
label 5 asia
for number in 2 3 4; do
	label $number eu
	serve $number
	report $number ready
done
commit_shop ''
before=$(reloads)
is "$(health) $(ask $HEALTH)" '200 this gateway is ready' 'with one, it is ready for any host'
is "$(curl -s --max-time 15 --http1.0 -X OPTIONS -H Host: "http://$gateway$HEALTH")" 'this gateway is ready' 'and for none'
for row in joining=503 standby=200 draining=503 active=200; do
	label 1 eu "${row%=*}"
	is "$(health) $(get_status shop.test /)" "${row#*=} 200" "machine $row, and the site is served"
done
for row in draining=503 disabled=200 compute=200; do
	record region.eu "{\"name\":\"eu\",\"role\":\"${row%=*}\"}"
	is "$(health)" "${row#*=}" "region $row"
done
label 5 eu
record region.eu '{"name":"eu","role":"draining"}'
is "$(health)" 200 'the gateways do not all leave together'
record region.eu '{"name":"eu","role":"compute"}'
is "$(reloads)" $((before + 4)) 'only the start and the end of a drain need a reload'

connections() { # prints the protocol and the number of new connections for each of two requests.
	curl -sk --max-time 15 --connect-to "::$secure" -o /dev/null -w '%{http_version}:%{num_connects} ' 'https://safe.test/?[1-2]'
}
label 1 eu draining
is "$(connections)" '1.1:1 1.1:1 ' 'a draining gateway keeps no connection'
like "$(openssl s_client -connect "$secure" -servername safe.test -alpn h2 </dev/null 2>&1 | grep -a ^ALPN)" h2 'but accepts clients that need HTTP/2'
label 1 eu
is "$(connections)" '2:1 2:0 ' 'an active one keeps them again'

# --- settings
restart_with ''
is "$(reloads)" 0 'the same settings need no reload'
other=127.0.0.1:$(free_port)
restart_with "--gateway-trust $BALANCER --gateway-http $other"
is "$(forwarded)" "192.0.2.1, 192.0.2.2, 192.0.2.3, $BALANCER http" 'a new setting takes effect, and the chain is in one line'
ok 'a new address is opened' listens "$other"
restart_with ''
is "$(forwarded)" "$BALANCER http" 'a withdrawn setting ends'
ok 'and its address is closed' within 30 eval "! listens $other"
restart_with "--gateway-http 127.0.0.2:$app_port"
like "$(routes)" '"settings_error":"cannot reload HAProxy: cannot listen on 127.0.0.2' 'an address in use is reported'
is "$(reloads) $(health)" '0 200' 'and does not disturb HAProxy'
restart_with ''

# --- the proxies of the cluster
networks="\"networks\":[$(seq -f '"198.51.100.%g",' 100 | tr -d '\n')\"$BALANCER\"]"
record gateway.trust "{$networks}"
like "$(forwarded)" '^192.0.2.1' 'the last of many networks is trusted'
record gateway.trust '{"networks":["a b"]}'
like "$(forwarded)" '^192.0.2.1' 'an invalid list leaves the last one in effect'

relayed() { # relayed PATH FORWARDED-FOR [PROXY]
	ask "$1" --interface "${3:-$BALANCER}" -H "X-Forwarded-For: $2" -H 'X-Forwarded-Proto: https' -H 'X-Forwarded-Host: host' \
		-H 'X-Real-IP: real' -H 'CF-Connecting-IP: cdn'
}
limited="\"$BALANCER\",\"198.51.100.0/24\",\"2001:db8:1::/48\""
record gateway.trust "{\"networks\":[$limited,\"127.0.0.79\"],\"limited\":[$limited],\"headers\":[\"X-Real-IP\"]}"
is "$(relayed /claims 192.0.2.7)" shop.test/real/ 'a limited proxy is believed only for the named headers'
is "$(relayed /claims 192.0.2.7 127.0.0.79)" host/real/cdn 'an earlier one keeps its headers'
is "$(relayed /claims 192.0.2.7 127.0.0.80)" shop.test// 'another client sets none'
cat >"$work/chains" <<END
yes 192.0.2.7 192.0.2.7
yes 192.0.2.7 203.0.113.5, 192.0.2.7:4711, 198.51.100.1
yes 2001:db8:2::7 2001:db8:2::7, 2001:db8:1::1, 198.51.100.1
no 203.0.113.5 192.0.2.7, 203.0.113.5, 198.51.100.1
no unknown 192.0.2.7, nobody, 198.51.100.1
no unknown 192.0.2.7:", 203.0.113.5
no unknown 192.0.2.7$(seq -f ', 198.51.100.%g' 8 | tr -d '\n')
no 198.51.100.2 198.51.100.2, 198.51.100.1
END
while read -r _ visitor chain; do
	is "$(relayed /client "$chain")" "$visitor, $BALANCER https" "the visitor of $chain"
done <"$work/chains"
commit_shop '"allow":["192.0.2.7","2001:db8:2::7"]'
while read -r admitted _ chain; do
	is "$(relayed /client "$chain" | sed 's/.* https$/yes/; s/.*does not accept.*/no/')" "$admitted" "allow judges $chain"
done <"$work/chains"
commit_shop ''

record gateway.trust "{$networks,\"proxy_protocol\":true}"
front=$(free_port)
for row in "11=$gateway" "12=$secure" "13=127.0.0.1:$port"; do
	printf 'listen l%s\nbind 127.0.0.%s:%s\nserver g %s send-proxy-v2 source %s\n' "${row%=*}" "${row%=*}" "$front" "${row#*=}" $BALANCER
done >"$work/balancer.cfg"
start "$work/balancer.log" haproxy -db -f "$work/balancer.cfg"
within 30 listens "127.0.0.13:$front" || bail "$(cat "$work/balancer.log")"

balanced() { # balanced NUMBER URL
	curl -sSk --max-time 15 --interface 127.0.0.9 -H 'X-Forwarded-For: 192.0.2.1' --connect-to "::127.0.0.$1:$front" "$2" 2>&1
}

is "$(balanced 11 http://shop.test/client)" '127.0.0.9 http' 'a PROXY header names the client, whose own headers are removed'
is "$(balanced 12 https://safe.test/client)" '127.0.0.9 https' 'also for HTTPS from another port'
like "$(balanced 13 http://shop.test/)" '^[234]$' 'a tcp route accepts the header'
is "$(ask /client)" '127.0.0.1 http' 'other clients need none'
is "$(ask / --haproxy-protocol -o /dev/null -w '%{http_code}')" 400 'and cannot send one'
commit_shop '' ",$(route passed.test '"tls":"passthrough"')"
is "$(balanced 12 https://safe.test/client)" '127.0.0.9 https' 'the client is kept while another host is passed through'
label 1 eu draining
boot_without_routed
is "$(health) $(balanced 11 http://shop.test/client)" '503 127.0.0.9 http' 'the drain and the proxies outlast a boot'
restart_with '--gateway-connections 2'
ok 'the limit of connections applies to the client in the header' perl -MIO::Select -MIO::Socket::INET -e \
	'exit !IO::Select->new(map { IO::Socket::INET->new($ARGV[0]) or die } 1 .. 4)->can_read(5)' "127.0.0.11:$front"
restart_with '--gateway-trust 127.0.0.78'
is "$(ask /client --interface 127.0.0.78 -H 'X-Forwarded-For: 192.0.2.1')" '192.0.2.1, 127.0.0.78 http' "the machine's own proxy needs no header"
record gateway.trust '{}'
is "$(forwarded)" "$BALANCER http" 'an empty list ends the trust'
restart_with "--gateway-trust $BALANCER --gateway-proxy-protocol"
is "$(balanced 11 http://shop.test/client)" '127.0.0.9 http' 'one machine can have the PROXY protocol'
commit_shop '' ",$(route new.test '"tls":"local"')"
label 1 eu
is "$(health)" 503 'a gateway that has just started waits for its certificates'
supply_certificate new.test
ok 'and is ready with them' within 30 is_ready

# --- sticky and compress
unlike "$(ask /text -i --compressed)" 'set-cookie|content-encoding' 'a route has neither by default'
start "$work/load" load -k 2 -n 2 -r 200 -H shop.test "$gateway" /
load_pid=$started
commit_shop '"compress":true'
like "$(ask /text -i --compressed)" '^content-encoding: gzip' 'text is compressed'
is "$(ask /text --compressed | cksum) $(ask /text | cksum)" "$(cksum <"$work/text") $(cksum <"$work/text")" 'without loss, and only on request'
unlike "$(ask /events -i --compressed)" 'content-encoding|set-cookie' 'an event stream is not'
commit_shop '"sticky":true'
like "$(ask / -i)" '^set-cookie: ployz-[0-9a-f]{8}=[0-9a-f]{16}; Path=/; HttpOnly' 'a new visitor gets a cookie'
like "$(ask / -i)" '^cache-control: private' 'which no shared cache may keep'
first=$(ask / -c "$work/jar")
cookie="Cookie: a=; b=0123456789abcdef; $(awk '/ployz-/ { print $6 "=" $7 }' "$work/jar"); c=d"
is "$(used -H "$cookie") $(spread 3 -H 'Cookie: a=b')" "$first 234" 'which keeps only that visitor on one instance'
unlike "$(ask /text -i --compressed -H "$cookie")" 'set-cookie|content-encoding|private' 'and is not sent again'
commit_shop '"sticky":true,"compress":true'
is "$(used -H "$cookie") $(ask /text -i --compressed | grep -c '^content-encoding')" "$first 1" 'a route can have both'
others=$(echo 234 | tr -d "$first")
report "$first" draining
is "$(spread 2 -H "$cookie")" "$others" 'a draining instance loses its visitors'
like "$(used -b "$work/jar")" "^[$others]\$" 'who stay on the next one'
report "$first" ready
label "$first" us
is "$(used -H "$cookie") $(spread 2)" "$first $others" 'a visitor stays on a far instance, and new ones get near ones'
kill "$load_pid"
wait "$load_pid"
like "$(cat "$work/load")" '^requests [1-9].* status 0 errors 0' 'no request has failed'
like "$(bus "$bus_url" request ployz.v1.m1.routed.traffic '{"namespaces":["shop"]}' 5)" 'http/sticky/gzip' 'the traffic is counted'
label 1 us
boot_without_routed
is "$(used -H "$cookie")" "$first" 'the cookie outlasts a boot and a change of the region'
end_pid "$(cat "$work/pid$first")"
like "$(used -b "$work/jar")" "^[$others]\$" 'the visitor of a dead near instance moves to one far instance'
restart_with ''

# --- a stop-first deploy changes the route's backend; the first row also needs a reload
serve 5
label 5 eu
is_holding() {
	[ "$(held_retries)" -gt "$retries" ]
}
held_retries() {
	haproxy_command 'show stat -1 4 -1' | awk -F, '$2 == "hold" { n += $16 } END { print n + 0 }'
}
for row in '5="compress":true' "${others#?}=" '5="compress":true'; do
	for number in $instances; do
		report "$number" stopped
	done
	retries=$(held_retries)
	ask / >"$work/held" &
	held_pid=$!
	within 30 is_holding || bail 'the request is not held'
	[ -n "${row#*=}" ] || label 1 eu draining # its reload must wait for the request
	instances=${row%=*}
	report "$instances" ready
	options=${row#*=}
	alike=${options:+,$options}
	commit_shop "$options"
	wait $held_pid
	is "$(cat "$work/held")" "$instances" "a held request is served after a change to {$options}"
done
ok 'the former backends close their servers' within 30 eval \
	'[ "$(haproxy_command "show stat -1 4 -1" | grep -c "^[pkzy][0-9]*,a.*,no check,")" -eq 1 ]'

restart_with "--gateway-http 127.0.0.5:$app_port"
alike=',"sticky":true'
commit_shop '"sticky":true'
is "$(ask / -i | grep -c ^set-cookie) $(ask /)" '0 5' 'a route keeps its former backend while the reload fails'
restart_with ''
like "$(ask / -i)" ^set-cookie 'and moves after the reload'

# --- removal
label 1 eu removed
ok 'a removed machine stops listening' within 30 is_closed
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
is "$(grep -c 'bind 127' "$run_dir/haproxy.cfg")" 0 'also after a boot'
done_testing
