#!/bin/sh
# test: long, 35 s; needs: clients https package
# HTTPS under systemd: lego runs in certd's sandbox, the keys pass between three users, and a boot needs no store.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh
. tests/cluster/https/supply.sh

fetch() { # fetch HOST [CURL-OPTION…]: prints the status.
	fetch_host=$1
	shift
	on m1 curl -sS -o /dev/null -w '%{http_code}' --max-time 10 --cacert /root/roots.pem "$@" "https://$fetch_host/" 2>&1
}

answers() { # answers STATUS HOST
	fetch "$2" | grep -x "$1"
}

lab_begin
lab_machine m1
lab_install m1
root=$(lab_root m1)
cp "$(command -v lego)" "$(command -v pebble)" "$root/usr/bin/" || bail 'run `tests/setup/packages https`'
echo '10.9.0.1 ca.example shop.example admin.internal' >>"$root/etc/hosts"
supply_pem ca.example
cp "$work/ca.example.pem" "$work/certificate" "$root/root/"
cat >"$root/root/pebble.json" <<'END'
{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":14001", "httpPort": 80,
 "certificate": "/root/ca.example.pem", "privateKey": "/root/ca.example.pem"}}
END
cat >"$root/root/shop.yaml" <<'END'
namespace: shop
services:
  web:
    image: plt/svc:1
    command: [/bin/testsvc]
    ports: {http: {port: 8080}}
    routes:
      - http: {port: http, hosts: [shop.example], tls: auto}
      - http: {port: http, hosts: [admin.internal], tls: auto, auth: {secret: users}}
    ready: {http: {port: http, path: /health}, interval: 200ms}
    stop_grace: 1s
END
on m1 systemd-run --quiet --setenv=PEBBLE_VA_NOSLEEP=1 pebble -config /root/pebble.json
within 60 on m1 curl -sf --cacert /root/certificate -o /root/roots.pem https://ca.example:14001/roots/0 ||
	bail 'pebble has not started'
on m1 ployzctl init test >"$work/out" 2>&1 || bail "$(cat "$work/out")"
lab_image m1

ok 'passwords are stored' on m1 sh -c 'echo ann:sesame | ployzctl secret set shop/users'
ok 'the CA is set' on m1 ployzctl acme set --email ops@shop.example --directory https://ca.example:14000/dir --ca /root/certificate
ok 'a deploy obtains both certificates' on m1 ployzctl deploy -f /root/shop.yaml || lab_explain m1
on m1 ployzctl cert ca >>"$root/root/roots.pem"
is "$(fetch shop.example) $(fetch admin.internal) $(fetch admin.internal -u ann:sesame)" '200 401 200' 'the gateway serves them'
journal=$(on m1 journalctl --unit=ployz-gateway)
like "$journal" 'Reloading HAProxy' "HAProxy's messages reach the journal"
unlike "$journal" 'Proxy .* stopped' 'without a warning for each of 512 backends'
ok 'doctor finds no problem' on m1 ployzctl doctor
is "$(on m1 grep -rlas -D skip 'PRIVATE KEY' /var/lib/ployz /var/log /etc/ployz /tmp /var/tmp)" '' 'no key is on the disk'
ok 'the keys are under /run' on m1 grep -rqs -D skip 'PRIVATE KEY' /run/ployz
is "$(on m1 setpriv --reuid=nobody --regid=nogroup --clear-groups grep -rls -D skip 'PRIVATE KEY' /run/ployz)" '' \
	'where other users cannot read them'

on m1 systemctl --quiet mask ployz-store.service
ok 'the machine reboots without its store' lab_reboot m1
ok 'the gateway has its certificates and passwords' within 60 answers 401 admin.internal || lab_explain m1
ok 'and serves the application' within 120 answers 200 shop.example
done_testing
