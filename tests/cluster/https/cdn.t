#!/bin/sh
# test: long, 77 s; needs: https clients
# Certificates from pebble behind a proxy that redirects to HTTPS, and reaches the gateway only over TLS.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/https/https.sh
. tests/cluster/https/cdn.sh

echo 127.0.0.1 localhost >"$work/hosts"
mount --bind "$work/hosts" /etc/hosts || bail 'cannot replace /etc/hosts'
echo nameserver 127.0.0.1 >"$work/resolv.conf"
lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
cluster_dir=$lab/m1
lab_start 1 --engine fake
origin=$(address m1)
outside=$(ip -o route get "$origin" | sed 's/.* src \([0-9.]*\).*/\1/')
for name in ca shop away port ten eleven text closed late; do
	echo "$outside $name.example"
done >>"$work/hosts"
echo '::1 six.example' >>"$work/hosts"
pebble_certificate

cat >"$work/proxy.cfg" <<END
global
	maxconn 100
defaults
	timeout connect 5s
	timeout client 30s
	timeout server 30s
$(cdn_port_80 "$outside")
listen proxy
	mode http
	bind 127.0.0.1:81,[::1]:80
	bind $outside:443,[::1]:443 ssl crt $work/ca.example.pem
	http-request redirect scheme https code 301 unless { ssl_fc }
	http-request redirect prefix https://shop.example if { ssl_fc_sni away.example }
	http-request redirect prefix https://port.example:14000 if { ssl_fc_sni port.example }
	http-request redirect location %[path]?x%[query] if { ssl_fc_sni ten.example } !{ query -m len 9 }
	http-request redirect location %[path]?x%[query] if { ssl_fc_sni eleven.example } !{ query -m len 10 }
	http-request return content-type text/plain lf-string %[path,field(4,/)].print if { ssl_fc_sni ten.example eleven.example six.example }
	http-request return status 403 content-type text/plain string private if { ssl_fc_sni text.example }
	http-request set-var(proc.late) var(proc.late,0),add(1) if { ssl_fc_sni late.example }
	http-request return status 404 if { ssl_fc_sni late.example } { var(proc.late) -m int 3 6 9 }
	http-request return content-type text/plain lf-string %[path,field(4,/)].print hdr count %[var(proc.late)] if { ssl_fc_sni late.example }
	http-request reject if { ssl_fc_sni closed.example }
	server origin $origin:443 ssl verify none sni str(shop.example)
END
start "$work/proxy.log" haproxy -db -f "$work/proxy.cfg"
within 30 listens "$outside:443" || bail "$(cat "$work/proxy.log")"

# --- the test before an order
probes() { # probes NAME REGEX DESCRIPTION
	run certd probe "$1.example" 80 print 0
	like "$code:$out" "$2" "$3"
}
probes ten '^0:$' 'ten redirects are followed'
probes six '^0:$' 'a redirect is followed over IPv6'
probes eleven '^1:.*redirects the challenge too often$' 'eleven are refused'
probes away '^1:.*to another host or port$' 'so is another host'
probes port '^1:.*to another host or port$' 'and another port'
probes text '^1:[^(]*of this cluster \(HTTP status 403\)$' 'a wrong answer is reported without its body'
probes closed '^1:.*and then does not answer' 'a missing answer is reported'
probes late '^0:$' 'a gateway that lags behind a balancer does not prevent the order'
like "$(curl -ski https://late.example/)" '^count: 42' 'which waits for 32 right answers after its last wrong one'

# --- the CA is down, so the host keeps its temporary certificate
is_temporary() {
	timeout 10 openssl s_client -connect "$origin:443" -servername shop.example </dev/null 2>&1 | grep -a '^issuer=.*Ployz temporary'
}
reboots() {
	fault kill m1 >/dev/null && fault start m1 >/dev/null
}
cat >"$work/shop.yaml" <<END
namespace: shop
services:
  web:
    image: localhost/web:1
    ports: {http: {port: 8080}}
    routes:
      - http: {port: http, hosts: [shop.example], tls: auto}
      - http: {port: http, hosts: [shop.example], path: /admin, auth: {secret: staff}}
END
echo ann:sesame | ctl secret set shop/staff >"$work/out" 2>&1 || bail "$(cat "$work/out")"
ctl acme set --email ops@shop.example --directory https://ca.example:14000/dir --ca "$work/ca.pem" >"$work/out" 2>&1 ||
	bail "$(cat "$work/out")"
deploys shop
like "$err" 'cannot obtain the certificate of shop.example: the order failed' 'the challenge of a new host passes the proxy'
ok 'because the host has a temporary certificate' is_temporary
is "$(ctl deploy -f "$work/shop.yaml" >/dev/null 2>&1 || echo $?)" 1 'with which a deploy still fails'
run ctl --json cert ls
like "$out" '"state":"failed"' 'cert ls shows the failure'
unlike "$out" '"serial"|"usable":true' 'and no certificate'
for verb in status doctor describe; do
	like "$(ctl $verb 2>&1)" 'cannot obtain the certificate of shop.example' "$verb has the problem"
done
like "$(ctl route trace https://shop.example/ 2>&1)" 'fails at step certificate' 'the trace fails'
like "$(ctl metrics 2>&1 | grep '^ployz_certificate' | xargs)" '^ployz_certificate_usable[^ ]* 0$' 'the metrics have no certificate'
is "$(curl -s -o /dev/null -w '%{http_code}' -H 'Host: shop.example' "http://$origin/")" 200 'port 80 does not redirect to it'
like "$(curl -sk -u ann:sesame https://shop.example/admin)" 'cannot check it safely' 'no password is accepted over it'
is "$(readable_keys)" '' 'its key is on no disk'
reboots
ok 'it is served after a reboot' within 60 is_temporary

# --- the first certificate, and its renewal
pebble_start
within 60 ctl route trace http://shop.example/ || bail "$(ctl doctor 2>&1)"
run ctl cert renew shop.example
exits 0 'the first certificate is obtained through the proxy'
ok 'and has replaced the temporary one when the command ends' served shop.example
like "$(ctl metrics 2>&1)" 'expiry.*shop.example' 'the metrics have its expiry'
old=$(serial_of shop.example)
run ctl cert renew shop.example
exits 0 'it is renewed through the proxy'
new=$(serial_of shop.example)
isnt "$new" "$old" 'and replaced'
reboots
within 60 serial_of shop.example
is "$(serial_of shop.example)" "$new" 'the first handshake after a reboot has the real certificate'
done_testing
