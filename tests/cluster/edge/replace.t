#!/bin/sh
# test: long, 225 s; needs: https clients
# Each of three machines is drained, removed and replaced as docs/visitors.md describes, while visitors come through a
# balancer and a CDN. The first machine of a lab cannot join again, so m4 replaces it.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/https/https.sh
. tests/cluster/edge/front.sh

operate_from() { # operate_from MACHINE
	store=$1 cluster_dir=$lab/$1
}

is_closed() { # is_closed MACHINE
	! listens "$(address "$1"):80" && ! listens "$(address "$1"):443"
}

turn_off() { # turn_off MACHINE
	fault kill "$1" >/dev/null
	within 30 eval "! boot_pid $1" || bail "$1 keeps running"
	members=$(others "$1")
}

has_three_stores() {
	ctl quorum show | grep -E '^the store runs on m., m., m.' && [ "$(problems_of "$store")" = none ]
}

add_machine() { # add_machine MACHINE
	rm -rf "${lab:?}/$1/etc" "$lab/$1/state"
	fault start "$1" >/dev/null
	must ctl machine invite --machine "$(ctl quorum show | sed -n 's/^the store runs on \(m.\).*/\1/p')"
	grep -v ' ' "$work/must.out" >"$lab/$1/token"
	members="$members $1"
	ok "the balancer takes the new $1 in" within 90 balancer_has "$1" '^UP L7OK 200'
	ok '  and the cluster has three stores and no problem' within 90 has_three_stores || diag "$(ctl status 2>&1; grep -rhIs 'quorum set 3' "$work/lab.log" "$lab"/m?/log)"
}

# serials HOST: prints the distinct serial numbers of the gateways' certificates, or `invalid`.
serials() {
	for member in $members; do
		curl -s --max-time 10 --haproxy-protocol --cacert "$work/root" --connect-to "::$(address "$member"):443" -o /dev/null \
			-w '%{certs}' "https://$1$HEALTH" | openssl x509 -noout -serial 2>/dev/null || echo invalid
	done | sort -u | xargs
}

renews() { # renews HOST
	old=$(serials "$1")
	must ctl cert renew "$1"
	like "$(serials "$1" | grep -vF "$old")" '^serial=[0-9A-F]+$' "every gateway has a renewed certificate of $1"
}

instances_for() { # instances_for [CURL-OPTION…]: counts the instances that answer one visitor through all gateways.
	$browser --http1.1 -H 'Connection: close' "$@" 'https://shop.example/?[1-24]' | grep ^instance | sort -u | wc -l
}

replace() { # replace MACHINE SUCCESSOR HOST-TO-RENEW
	operate_from "$(others "$1" | cut -d ' ' -f 1)"
	visitors_start
	must ctl machine drain "$1"
	ok "the balancer takes the drained $1 out, and its connections end" within 70 balancer_has "$1" '^DOWN L7STS 503 0$'
	is "$(curl -s --max-time 10 --haproxy-protocol -o /dev/null -w '%{http_code}' -H 'Host: plain.example' "http://$(address "$1")/")" \
		200 '  the gateway keeps serving'
	must ctl machine rm "$1" --yes
	ok '  and closes its ports after the removal' within 30 is_closed "$1"
	turn_off "$1"
	add_machine "$2"
	renews "$3"
	visitors_end "no request fails while $1 is replaced"
}

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
operate_from m1
lab_start 4
front_start
pebble_start
turn_off m4
must ctl machine rm m4 --force --yes
must ctl quorum set 3 --force
DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image "$image:v1" || bail 'm1 takes no image'

must ctl route trust "$(ip -o route get "$(address m1)" | sed 's/.* src \([0-9.]*\).*/\1/')" $CDN --proxy-protocol
for member in $members; do
	ok "the balancer takes $member in" within 30 balancer_has "$member" '^UP L7OK 200'
done

# Because of `allow`, a request fails unless the gateway learns the visitor's address.
cat >"$work/shop.yaml" <<END
namespace: shop
services:
  web:
    image: $image:v1
    replicas: 3
    command: [sh, -c, '(echo -n instance; hostname; busybox seq 1000) >/www/index.html; exec httpd -f -p 8080 -h /www']
    ports: {http: {port: 8080}}
    ready: {http: {port: http, path: /}, interval: 500ms}
    stop_grace: 1s
    routes:
      - http: {port: http, hosts: [shop.example, cdn.example], tls: auto, sticky: true, compress: true, allow: [$VISITOR/32]}
      - http: {port: http, hosts: [plain.example]}
END
must ctl acme set --email ops@shop.example --directory https://ca.example:14000/dir --ca "$work/ca.pem"
deploy "$work/shop.yaml"
for host in shop.example cdn.example; do
	like "$(serials $host)" '^serial=[0-9A-F]+$' "every gateway has the first certificate of $host"
	is "$($browser --interface 127.0.0.1 -H "X-Forwarded-For: $VISITOR" -o /dev/null -w '%{http_code}' https://$host/)" 403 \
		'  and tells visitors apart by their addresses'
done
is "$(instances_for) $(instances_for -b '')" '3 1' 'a cookie keeps a visitor on one instance through all gateways'

replace m1 m4 cdn.example
replace m2 m2 shop.example
replace m3 m3 cdn.example
is "$(instances_for) $(instances_for -b '')" '3 1' 'the new gateways keep a visitor on one instance too'
done_testing
