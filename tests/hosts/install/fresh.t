#!/bin/sh
# test: long, 436 s; needs: clients https dist package
# From the client archive to HTTPS in three commands, on Debian 12, 13 and testing with one package file. The registry,
# the CA and the CA's resolver run in the workstation's network. The first server is behind 1:1 NAT.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh
. tests/cluster/https/supply.sh
. tests/hosts/platforms/registry.sh

MEMBERS='m1 m2 m3'
HOSTS='ssh://admin@m1 ssh://root@m2 ssh://admin@m3'

counted() {
	echo "$1" >>"$work/commands"
	ctl "$@"
}

packages() {
	for machine in $MEMBERS; do
		on "$machine" dpkg-query --show --showformat "$machine \${Package} \${db:Status-Status}\n"
	done
}

logins() {
	for machine in $MEMBERS; do
		on "$machine" journalctl --quiet --unit ssh | grep -c 'Accepted publickey'
	done | xargs
}

# nats-server and wireguard-go state the level only in the text.
journal_errors() { # journal_errors MACHINE
	on "$1" journalctl --quiet --priority=err --unit='ployz*' 2>&1
	on "$1" journalctl --quiet --unit='ployz*' | grep -E '\[(ERR|FTL)\]|ERROR:'
}

# fetch ADDRESS PATH [CURL-OPTION…]
fetch() {
	fetch_address=$1 fetch_path=$2
	shift 2
	on m4 curl -sS --max-time 10 --cacert /root/roots.pem --resolve "shop.example:443:$fetch_address" "$@" \
		"https://shop.example$fetch_path" 2>&1
}

status_from() { # status_from ADDRESS PATH
	fetch "$1" "$2" -o /dev/null -w '%{http_code}'
}

services_start() {
	supply_pem ca.example
	cp "$work/certificate" "$home/ca.pem"
	printf '{"pebble":{"listenAddress":":14000","managementListenAddress":":14001","httpPort":80,"certificate":"%s","privateKey":"%s"}}' \
		"$work/ca.example.pem" "$work/ca.example.pem" >"$work/pebble.json"
	start "$work/dns.log" nsenter --target "$(lab_pid m4/init)" --net pebble-challtestsrv -dns01 127.0.0.1:8053 \
		-http01 '' -https01 '' -tlsalpn01 '' -defaultIPv4 '' -defaultIPv6 fd09::2
	start "$work/pebble.log" nsenter --target "$(lab_pid m4/init)" --net env PEBBLE_VA_NOSLEEP=1 \
		pebble -config "$work/pebble.json" -dnsserver 127.0.0.1:8053
	within 60 on m4 curl -sf --cacert /home/ann/ca.pem -o /root/roots.pem https://ca.example:14001/roots/0 ||
		bail "pebble has not started: $(cat "$work/pebble.log")"

	mkdir -p "$work/layer/www/cgi-bin"
	printf '#!/bin/sh\necho\necho "$HTTP_X_FORWARDED_FOR"\n' >"$work/layer/www/cgi-bin/client"
	chmod 755 "$work/layer/www/cgi-bin/client"
	registry_start 127.0.0.1:5000
	registry_variant shop one "$(dpkg --print-architecture)" >"$work/entry" &&
		registry_manifest shop 1 manifest.v1+json "$work/variant.manifest" || bail 'the registry takes no image'
	end_pid "$registry_pid"
	supply_pem registry.example
	sed -i "s|^http: .*|http: {addr: ':5000', tls: {certificate: $work/certificate, key: $work/key}}|" "$work/registry.yml"
	start "$work/registry.log" nsenter --target "$(lab_pid m4/init)" --net docker-registry serve "$work/registry.yml"
	for machine in $MEMBERS; do
		install -D -m 644 "$work/certificate" "$(lab_root "$machine")/etc/docker/certs.d/registry.example:5000/ca.crt"
	done
}

LAB_BARE=yes lab_begin
workstation_start
server m1 12
put_behind_nat m1
server m2 13
server m3 testing
echo 'APT::Install-Recommends "false";' >"$(lab_root m2)/etc/apt/apt.conf.d/99provider"
account m1 admin NOPASSWD:ALL
account m2 root
account m3 admin NOPASSWD:ALL
account m3 guest ALL
for machine in $MEMBERS; do
	give_ipv6 "$machine"
	name shop.example "10.9.0.${machine#m}" m1 m2 m3
	name shop.example "fd09::${machine#m}" m1 m2 m3
done
name 'ca.example registry.example' 10.9.0.4 m1 m2 m3 m4
on m2 sh -c 'ufw allow 22/tcp && ufw --force enable' >"$work/out" 2>&1 || bail "$(cat "$work/out")"
services_start
cat >"$home/compose.yaml" <<'END'
name: shop
services:
  web:
    image: registry.example:5000/shop:1
    command: [/bin/testsvc]
    stop_grace_period: 1s
    x-ployz:
      replicas: 3
      routes:
        - http: {port: 8080, hosts: [shop.example], tls: auto}
        - http: {port: 8080, hosts: [shop.example], path: /six, strip: true, allow: ["fd09::4"]}
        - http: {port: 8080, hosts: [shop.example], path: /four, strip: true, allow: [10.9.0.4]}
  files:
    image: registry.example:5000/shop:1
    command: [httpd, -f, -p, "8080", -h, /www]
    stop_grace_period: 1s
    volumes: [data:/data]
    x-ployz:
      placement: {machines: [m2]}
      routes: [{http: {port: 8080, hosts: [shop.example], path: /cgi-bin}}]
volumes: {data: {}}
END

# --- bad input

packages >"$work/packages"
on m2 systemd-run --quiet --unit=stranger --socket-property=ListenStream=0.0.0.0:80 sleep infinity
run ctl init shop ssh://admin@m1 ssh://admin@10.9.0.1 ssh://root@m2 ssh://guest@m3 ssh://root@m9
exits 6 'init refuses bad hosts'
like "$err" 'cannot add admin@10.9.0.1: it is the same machine as admin@m1; ' '  one is named twice'
like "$err" 'cannot add root@m2: another program is using port 80; ' '  one has a web server'
like "$err" 'cannot modify guest@m3: .*sudo without a password' '  one asks for a password'
like "$err" 'cannot reach root@m9: .*; ' '  one is off'
on m2 systemctl stop 'stranger.*'
ann sh -c 'mkdir damaged && cp client/SHA256SUMS client/*.deb damaged && for f in damaged/*.deb; do echo >>$f; done'
run ctl init shop ssh://admin@m1 ssh://root@m2 --dist damaged
is "$code $(echo "$err" | grep -c 'its checksum differs.*; download')" '6 2' 'a damaged package is refused for each host'
ann sed -i 's/_[a-z0-9]*\.deb$/_s390x.deb/' damaged/SHA256SUMS
run ctl init shop ssh://admin@m1 --dist damaged
like "$code $err" 'cannot install Ployz on admin@m1: .* no package for its architecture' 'and so is a host without a package'
# shellcheck disable=SC2086 # a list of hosts
run ctl init shop $HOSTS --dry-run
is "$code $(echo "$out" | grep -c 'would install')" '0 3' 'a dry run accepts the good hosts'
is "$(packages | diff "$work/packages" -)" '' 'no host is changed'

on m1 ip address add 10.101.3.3/32 dev lo
run ctl init shop ssh://admin@m1
like "$code $err" 'cannot add admin@m1: cannot use 10.101.0.0/16 for containers' "Ployz's own checks refuse a host"
is "$(packages | grep ' installed$' | diff "$work/packages" -)$(ctl context ls | grep shop)" '' '  whose new packages are removed'
on m1 ip address del 10.101.3.3/32 dev lo

# --- the three commands; apt is locked, and dpkg was interrupted on m3

cp "$home"/client/ployz_*.deb "$(lab_root m3)/root/ployz.deb"
on m3 dpkg --unpack /root/ployz.deb >"$work/out" 2>&1 || bail "$(cat "$work/out")"
lock_apt m1 cache/apt/archives/lock
lock_apt m2 lib/apt/lists/lock
lock_apt m3 lib/dpkg/lock-frontend
before=$(logins)
# shellcheck disable=SC2086 # a list of hosts
run counted init shop $HOSTS --region eu --zone a
exits 0 'init creates the cluster' || bail 'there is no cluster'
like "$out" '^the store runs on m1, m., m., and tolerates the loss of one' '  with three stores'
is "$(logins)" "$(for count in $before; do echo $((count + 1)); done | xargs)" '  and logs in to each host once'
for machine in $MEMBERS; do
	ok "  and has waited for apt on $machine" on "$machine" test -e /run/apt-waited
done
like "$err" '^admin@m1: another program is using apt; waiting' '  which it says'
ok '  and installs lego although apt leaves recommended packages out' on m2 lego --version
ok_or_bail 'acme set' counted acme set --email ops@shop.example --directory https://ca.example:14000/dir --ca ca.pem
ok_or_bail 'deploy' counted deploy -f compose.yaml
is "$(status_from 10.9.0.1 /)" 200 'HTTPS answers' && lab_count commands "$(wc -l <"$work/commands")"

systems=0
for machine in $MEMBERS; do
	is "$(status_from "10.9.0.${machine#m}" /) $(status_from "[fd09::${machine#m}]" /)" '200 200' \
		"$machine serves it over both families" && systems=$((systems + 1))
	is "$(nats_version "$machine")" "$(on m1 /usr/lib/ployz/nats-server --version)" "  and runs the package's newer nats-server"
	is "$(lab_failed "$machine")" '' '  and has no failed unit'
	is "$(on "$machine" curl -s --unix-socket /run/docker.sock http://engine/info | grep -o '"LiveRestoreEnabled":[a-z]*')" \
		'"LiveRestoreEnabled":true' '  and a Docker with live-restore'
	is "$(journal_errors "$machine")" '' '  and no error in the journal' ||
		diag "$(on "$machine" journalctl --quiet --output=short-precise --unit='ployz*' | grep -C 25 ERR)"
	diag "$(on "$machine" sh -c '. /etc/os-release; echo "$PRETTY_NAME"')"
done
lab_count systems $systems
is "$(status_from '[fd09::2]' /six) $(status_from 10.9.0.2 /six) $(status_from '[fd09::2]' /four) $(status_from 10.9.0.2 /four)" \
	'200 403 403 200' '`allow` tells the families apart'
is "$(fetch '[fd09::1]' /cgi-bin/client) $(fetch 10.9.0.1 /cgi-bin/client)" 'fd09::4 10.9.0.4' \
	"the service gets the client's address"
ok 'doctor finds no problem' within 60 ctl doctor || diag "$(ctl doctor 2>&1)"

# --- afterwards

is "$(ctl machine ls | grep -c ' eu  *a ')" 3 'every host has the region and the zone'
# shellcheck disable=SC2086 # a list of hosts
run ctl init shop $HOSTS
is "$code $(echo "$out" | grep -c 'already a member')" '0 3' 'init can be repeated'
run ctl init other ssh://root@m2
like "$code $err" 'cannot add root@m2: it belongs to cluster shop; ' 'a member is refused for another cluster'
run ctl upgrade run
is "$code $(echo "$out" | grep -c 'up to date')" '0 3' 'upgrade run reaches the machines as init did' ||
	diag "$out$err"
on m2 ip address add 10.9.0.202/24 dev eth0
name shop.example 10.9.0.202 m4
ok 'risk names a host that resolves to a floating address' within 60 \
	eval 'ctl risk m2 2>&1 | grep "host shop.example resolves to machine .*(10.9.0.202)"'
on m3 systemctl --quiet stop ployz-store
ok 'a store that stops is an error in the journal' within 60 eval 'journal_errors m1 | grep "connect to route"'
ok_or_bail 'a machine reboots' lab_reboot m3
ok '  and serves, although it has no IPv6 address now' within 120 eval '[ "$(status_from 10.9.0.3 /)" = 200 ]'

is "$(grep -c '^# ssh://.* is machine [a-z]' "$home/.config/ployz/shop.conf")" 3 'the context knows the machine of each host'
ok 'a machine is removed' ctl machine rm m3 --force --yes
is "$(grep -c '@m3' "$home/.config/ployz/shop.conf") $(ctl context ls | grep -c 'admin@m1.*root@m2')" '0 1' '  also from the context'

volume=$(on m2 sh -c 'ls -d /var/lib/docker/volumes/ployz.shop.*')
on m2 sh -c 'echo kept >"$1/_data/file"' sh "$volume"
for machine in $MEMBERS; do
	ok "purge on $machine" lab_apt "$machine" purge ployz
done
for machine in $MEMBERS; do
	is "$(remains "$machine")" '' "nothing of Ployz is left on $machine"
done
is "$(on m2 cat "$volume/_data/file")" kept 'except the volume'
done_testing
