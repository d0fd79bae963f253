# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# What stands before the gateways: a balancer, a CDN, a CA and visitors. Sourced after tests/cluster/https/https.sh.
#
#   visitor ── shop.example, plain.example ───────────┬── balancer ── TCP with the PROXY protocol ── gateways
#   visitor ── cdn.example ── CDN ── HTTP over TLS ───┘
. tests/cluster/https/cdn.sh

HEALTH=/.well-known/ployz/health
BALANCER=10.198.0.1
CDN=10.198.0.2
VISITOR=10.198.0.3

printf '%s\n' '127.0.0.1 localhost' "$BALANCER ca.example shop.example plain.example" "$CDN cdn.example" >"$work/hosts"
mount --bind "$work/hosts" /etc/hosts || bail 'cannot replace /etc/hosts'
echo nameserver 127.0.0.1 >"$work/resolv.conf"
for front in $BALANCER $CDN $VISITOR; do
	ip addr add "$front/32" dev lo || bail "cannot add address $front"
done

# Nothing is retried, and the balancer keeps its connections to a gateway that fails the check.
front_start() {
	pebble_certificate
	supply_pem cdn.example
	cat >"$work/front.cfg" <<-END
	global
	maxconn 500
	nbthread 1
	log stdout format iso daemon notice
	defaults
	log global
	retries 0
	timeout connect 5s
	timeout check 5s
	timeout client 2m
	timeout server 2m
	listen balancer
	bind $BALANCER:80,$BALANCER:443
	balance roundrobin
	option httpchk GET $HEALTH
	default-server send-proxy-v2 check port 80 check-send-proxy inter 500ms fall 2 rise 1
	$(for member in $members; do echo "server $member $(address "$member")"; done)
	frontend state
	mode http
	bind 127.0.0.1:82
	stats uri /
	$(cdn_port_80 $CDN)
	listen cdn
	mode http
	bind 127.0.0.1:81
	bind $CDN:443 ssl crt $work/cdn.example.pem
	option forwardfor
	http-reuse always
	http-request redirect scheme https code 301 unless { ssl_fc }
	server origin $BALANCER:443 source $CDN ssl verify none sni str(cdn.example)
	END
	start "$work/front.log" haproxy -db -f "$work/front.cfg"
	within 30 listens "$CDN:443" || bail "$(cat "$work/front.log")"
}

balancer_has() { # balancer_has MACHINE REGEX: matches `STATE CHECK STATUS-CODE CONNECTIONS`.
	curl -s 'http://127.0.0.1:82/;csv' | awk -F, -v name="$1" '$2 == name { print $18, $37, $38, $5 }' | tee /dev/stderr | grep -Eq "$2"
}

# --- visitors

browser="curl -s --max-time 20 --interface $VISITOR --cacert $work/trusted.pem --compressed"

# visitor NAME URL [CURL-OPTION…]: writes a line for each request.
visitor() {
	visitor_log=$work/visitor-$1 visitor_url=$2
	shift 2
	# shellcheck disable=SC2086 # a command with its options
	start "$visitor_log" $browser --rate 10/s -o /dev/null "$@" "$visitor_url?[1-100000]" \
		-w '%{stderr}%{exitcode} %{http_code} %header{content-encoding} %{url} %{errormsg}\n'
	visitors="$visitors $started"
}

# Like a browser, curl repeats a request if a reused connection closes without a response. `load` counts that as a failure.
visitors_start() {
	visitors=
	rm -f "$work"/visitor-*
	for visitor in $members; do
		visitor "h2-$visitor" https://shop.example/ --http2 -b ''
	done
	for visitor in $members; do
		within 30 test -s "$work/visitor-h2-$visitor"
	done
	start "$work/load" load -k 6 -n 1 -r 5 -H plain.example "$BALANCER:80" /
	visitors="$visitors $started"
	visitor new https://shop.example/ --http1.1 -H 'Connection: close'
	visitor cdn http://cdn.example/ -L -H 'Connection: close' -b ''
}

visitors_end() { # visitors_end DESCRIPTION
	for visitor in $visitors; do
		alive "$visitor" || fail 'a visitor has ended early'
		end_pid "$visitor" 40
	done
	# The signal may have cut off a last line.
	sed -i '$d' "$work"/visitor-*
	grep -v '^0 200 gzip ' "$work"/visitor-* >"$work/failures"
	lost=$(awk -v others="$(wc -l <"$work/failures")" '/^requests [1-9]/ { print $2 - $4 + others }' "$work/load")
	is "$lost$(grep -L '^0 200' "$work"/visitor-*)" 0 "$1" || diag "$(head -n 20 "$work/failures" "$work/load")"
	diag "requests=$(awk '{ n += /^requests/ ? $2 : !/^load/ } END { print n }' "$work/load" "$work"/visitor-*)"
	diag "failed_requests=$lost"
}
