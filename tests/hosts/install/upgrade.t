#!/bin/sh
# test: long, 648 s; needs: clients dist package release-4fbdb177
# The client archive upgrades three machines from the package of 4fbdb177, and then their nats-server, under requests. The
# upgrade of the package keeps the nats-server, and opens nothing on IPv6. At the end the stores' machines are
# downgraded as docs/upgrade.md describes, and upgraded again.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh

MEMBERS='m1 m2 m3'

status_from() { # status_from ADDRESS
	on m4 curl -s --max-time 10 -o /dev/null -w '%{http_code}' -H 'Host: shop.example' "http://$1/"
}

instances() {
	on m1 ployzctl --json ps shop | grep -o 'shop\.web\.[0-9]\.[a-z0-9]*' | sort -u
}

# Prints the versions that the machines' local buses and stores run.
versions() {
	for machine; do
		nats_version "$machine"
		! on "$machine" systemctl --quiet is-active ployz-store || nats_version "$machine" store
	done | sed 's/.* v//' | sort -u | xargs
}

load_start() {
	load_pids=
	for machine in $MEMBERS; do
		start "$work/load.$machine" nsenter --target "$(lab_pid m4/init)" --net load -k 1 -n 1 -r 10 -H shop.example \
			"10.9.0.${machine#m}:80" /
		load_pids="$load_pids $started"
	done
}

load_end() {
	# shellcheck disable=SC2086 # a list of pids
	kill -TERM $load_pids && wait $load_pids
	for machine in $MEMBERS; do
		like "$(cat "$work/load.$machine")" '^requests ([1-9][0-9]*) good \1 ' "  no request to $machine fails"
		diag "$(tail -n 1 "$work/load.$machine")"
	done
}

carried() { # carried FILE: prints the version of that server.
	awk -v file="$1" '$1 == file { print $2 }' "$BUILD/deb/nats-servers-$(dpkg --print-architecture)/carried/nats-servers"
}

LAB_BARE=yes lab_begin
workstation_start
lab_tree=$(tests/setup/tree machine "$LAB_RELEASE") || bail "cannot make the tree of Debian $LAB_RELEASE"
cp "$BUILD/releases/4fbdb177/build/deb/$LAB_RELEASE"/ployz_*.deb "$lab/ployz.deb" || bail 'the release has no package'
for machine in $MEMBERS; do
	lab_machine "$machine"
	give_ipv6 "$machine"
	account "$machine" root
	on "$machine" apt-mark auto nats-server >/dev/null
done
name shop.example fd09::1 m4
lab_install m1
lab_image m1
# Like a cluster that a version before 0.3.0 has created.
ok_or_bail "m1 takes the host's nats-server" on m1 /usr/lib/ployz/choose-nats-server host
ok_or_bail 'the release creates a cluster' on m1 sh -c 'ployzctl init shop && ployzctl machine add m2 m3'
sed -i '/^gateway-ipv6/d' "$(lab_root m1)/etc/ployz/ployz.conf" && on m1 systemctl restart ployz-routed ployz-gateway
older=$(versions m1 m2 m3)
cat >"$(lab_root m1)/root/shop.yaml" <<'END'
namespace: shop
services:
  web:
    image: plt/svc:1
    replicas: 3
    command: [/bin/testsvc]
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [shop.example]}}]
    ready: {http: {port: http, path: /health}, interval: 200ms}
    stop_grace: 1s
END
ok_or_bail 'and deploys' on m1 ployzctl deploy -f /root/shop.yaml
ok_or_bail 'the client adds a context' ctl context add shop ssh://root@m1 --ssh-option StrictHostKeyChecking=accept-new
ctl context use shop >/dev/null

# --- a machine with the new package joins the release

ann sh -c 'echo StrictHostKeyChecking accept-new >.ssh/config'
lab_machine m6
account m6 root
cp "$home"/client/ployz_*.deb "$(lab_root m6)/root/new.deb"
ok_or_bail 'm6 installs the new package' lab_apt m6 install /root/new.deb
like "$(on m6 /usr/lib/ployz/nats/nats-server --version)" "v$(carried nats-server)\$" '  and has the newer nats-server'
on m6 ln -s /bin/false /usr/local/sbin/nats-server
ok_or_bail '  it joins with a token' on m6 ployzctl join "$(on m1 ployzctl machine invite 2>/dev/null)"
is "$(versions m6)" "$(carried nats-server-2.10)" "  and takes the cluster's series from the package"

# --- the upgrade

load_start
run ctl upgrade run --yes m1 m2=root@m2 m3=root@m3
is "$code $(echo "$out" | grep -c ' upgraded$')" '0 3' 'upgrade run takes the package beside the client' || diag "$out$err"
load_end
is "$(versions m1 m2 m3)" "$older" "the machines keep the host's nats-server"
for machine in $MEMBERS; do
	unlike "$(lab_apt "$machine" --simulate autoremove)" nats-server "  which apt does not remove from $machine"
done

# --- IPv6

is "$(status_from 10.9.0.1) $(status_from '[fd09::1]')" '200 000' 'the upgrade has opened nothing'
# The checks use the run that ends the wait. A second run could meet the second in which a daemon replaces the consumer that
# it had on a restarted store, 12 s after the restart.
within 60 eval 'run ctl doctor; [ "$code" -eq 0 ]'
like "$code $out" 'note: host shop.example has an IPv6 address, but the gateway of machine m1 ' 'doctor offers IPv6'
exits 0 '  without failing'
on m1 systemd-run --quiet --unit=stranger --socket-property=ListenStream=80 --socket-property=BindIPv6Only=ipv6-only sleep 1000
on m1 sh -c 'echo "gateway-ipv6 = ::" >>/etc/ployz/ployz.conf && systemctl restart ployz-routed'
ok 'a port that is taken on IPv6 is reported' within 30 eval 'ctl doctor | grep -F "cannot listen on [::]:80"'
is "$(status_from 10.9.0.1)" 200 '  and IPv4 keeps working'
on m1 systemctl stop 'stranger.*'
ok 'its step works' within 30 eval '[ "$(status_from "[fd09::1]")" = 200 ]'
unlike "$(ctl doctor 2>&1)" 'gateway of machine m1' '  and ends the note'

# --- a new machine

lab_machine m5
account m5 admin NOPASSWD:ALL
ok 'machine add' ctl machine add admin@10.9.0.5
like "$(ctl context ls)" 'ssh://admin@10\.9\.0\.5' '  adds the host to the context'
ok '  whose account then reaches the bus' ann ssh admin@10.9.0.5 ployzctl machine ls
is "$(versions m5)" "$older" "  and runs the cluster's nats-server"

# --- the change of nats-server

newer=$(carried nats-server)
ALL='m1 m2=root@m2 m3=root@m3 m5 m6=root@m6'
ok_or_bail 'a secret' on m1 sh -c 'echo kept | ployzctl secret set shop/old'
before=$(instances)
ok 'doctor has no problem' within 60 ctl doctor
like "$(ctl doctor | grep -A 1 '^note: nats-server 2.10 ')" 'run `ployzctl upgrade run --nats-server`' '  and offers the change'
run ctl upgrade run --nats-server --yes m1
like "$code $err" '^6 .*cannot change the nats-server of machine m1: it runs a store' 'a store cannot come first'
load_start
ok 'one machine changes' ctl upgrade run --nats-server --yes m6=root@m6
# The daemons of m6 may not have replaced their consumers yet, which doctor would report first.
within 60 eval 'run ctl doctor; echo "$out" | head -n 1 | grep -q "different series"'
like "$code $out" "^1 .*different series.*: $older on machines .*; $newer on machine m6" '  which doctor reports'
# shellcheck disable=SC2086 # a list of machines
run ctl upgrade run --nats-server --yes $ALL
is "$code $(echo "$out" | grep -c ' upgraded$')" '0 4' 'the others change' || diag "$out$err"
like "$out" "^  1\. m5: change from nats-server $older to $newer\$" '  the stores last'
like "$err" '^warning: nats-server 2.10 cannot read later backups' '  after a warning'
load_end
is "$(versions m1 m2 m3 m5 m6)" "$newer" 'every server has the newer version'
for machine in $MEMBERS; do
	ok "  $machine has a store again" on "$machine" systemctl --quiet is-active ployz-store
	unlike "$(on "$machine" journalctl -u ployz-store)" 'Resetting stream cluster state' '  and has lost no replica'
done
run ctl doctor
is "$code $(echo "$out" | grep -c nats-server)" '0 0' '  and doctor has no problem and no note about it' || diag "$out"
is "$(instances)" "${before:-none}" '  the instances have stayed'
like "$(on m1 ployzctl secret ls)" 'old' '  and the secret'
# shellcheck disable=SC2086 # a list of machines
is "$(ctl upgrade run --nats-server $ALL 2>/dev/null | grep -c 'up to date$')" 5 'a second run has nothing to do'

# --- a downgrade

for machine in $MEMBERS; do
	cp "$lab/ployz.deb" "$(lab_root "$machine")/root/old.deb"
	ok_or_bail "$machine takes the older package" lab_apt "$machine" install --allow-downgrades /root/old.deb
	ok_or_bail '  and the quorum is whole' within 60 on "$machine" ployzctl quorum show
	is "$(lab_failed "$machine")" '' '  no unit has failed'
	is "$(status_from "10.9.0.${machine#m}")" 200 '  its gateway serves'
	is "$(versions "$machine")" "$newer" '  and it keeps its nats-server'
done
is "$(instances)" "${before:-none}" 'the instances have stayed'
sed -i 's/replicas: 3/replicas: 4/' "$(lab_root m1)/root/shop.yaml"
ok 'the older version deploys' on m1 ployzctl deploy -f /root/shop.yaml
run ctl upgrade run --yes --nats-server m1=root@m1 m2=root@m2 m3=root@m3
is "$code $(echo "$out" | grep -c ' upgraded$')" '0 3' 'the machines are upgraded again' || diag "$out$err"
ok '  and have no problems' within 60 ctl doctor

for machine in $MEMBERS; do
	ok "purge on $machine" lab_apt "$machine" purge ployz
	is "$(remains "$machine" | grep -v /var/lib/containers)" '' '  leaves nothing of Ployz'
done
done_testing
