#!/bin/sh
# The client archive upgrades three machines from the package of 250c49b4, under requests. The machines keep their
# nats-server, and open nothing on IPv6 until the operator follows `doctor`. At the end they are downgraded
# as docs/operations.md describes, and upgraded again.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/install/install.sh

MEMBERS='m1 m2 m3'

status_from() { # status_from ADDRESS
	on m4 curl -s --max-time 10 -o /dev/null -w '%{http_code}' -H 'Host: shop.example' "http://$1/"
}

instances() {
	on m1 ployzctl --json ps shop | grep -o 'shop\.web\.[0-9]\.[a-z0-9]*' | sort -u
}

runs_own_nats() { # runs_own_nats MACHINE
	on "$1" sh -c 'test "/proc/$(systemctl show --property=MainPID --value ployz-store)/exe" -ef /usr/lib/ployz/nats-server'
}

LAB_BARE=yes lab_begin
workstation_start
lab_tree=$(tests/setup/tree machine "$LAB_RELEASE") || bail "cannot make the tree of Debian $LAB_RELEASE"
cp "$BUILD/releases/250c49b4/build/deb/$LAB_RELEASE"/ployz_*.deb "$lab/ployz.deb" || bail 'the release has no package'
for machine in $MEMBERS; do
	lab_machine "$machine"
	give_ipv6 "$machine"
	account "$machine" root
	on "$machine" apt-mark auto nats-server >/dev/null
done
name shop.example fd09::1 m4
lab_install m1
lab_image m1
must 'the release creates a cluster' on m1 sh -c 'ployzctl init shop && ployzctl machine add m2 m3'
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
must 'and deploys' on m1 ployzctl deploy -f /root/shop.yaml
must 'the client adds a context' ctl context add shop ssh://root@m1 --ssh-option StrictHostKeyChecking=accept-new
ctl context use shop >/dev/null

# --- the upgrade

load_pids=
for machine in $MEMBERS; do
	start "$work/load.$machine" nsenter --target "$(lab_pid m4/init)" --net load -k 1 -n 1 -r 10 -H shop.example \
		"10.9.0.${machine#m}:80" /
	load_pids="$load_pids $started"
done
run ctl upgrade run --yes --ssh-option StrictHostKeyChecking=accept-new m1 m2=root@m2 m3=root@m3
is "$code $(echo "$out" | grep -c ' upgraded$')" '0 3' 'upgrade run takes the package beside the client' || diag "$out$err"
# shellcheck disable=SC2086 # a list of pids
kill -TERM $load_pids && wait $load_pids
for machine in $MEMBERS; do
	like "$(cat "$work/load.$machine")" '^requests ([1-9][0-9]*) good \1 ' "no request to $machine fails"
	diag "$(tail -n 1 "$work/load.$machine")"
	ok "  it keeps the host's nats-server" eval "! runs_own_nats $machine"
	unlike "$(lab_apt "$machine" --simulate autoremove)" nats-server '  which apt does not remove'
done

# --- IPv6

is "$(status_from 10.9.0.1) $(status_from '[fd09::1]')" '200 000' 'the upgrade has opened nothing'
within 60 ctl doctor
run ctl doctor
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
ann sh -c 'echo StrictHostKeyChecking accept-new >.ssh/config'
ok 'machine add' ctl machine add admin@10.9.0.5
like "$(ctl context ls)" 'ssh://admin@10\.9\.0\.5' '  adds the host to the context'
ok '  whose account then reaches the bus' ann ssh admin@10.9.0.5 ployzctl machine ls

# --- a change of nats-server is a command of its own

ok "m2 chooses the package's nats-server" on m2 /usr/lib/ployz/choose-nats-server package
run ctl upgrade run --yes m2=root@m2
like "$code $out" 'm2: restart ployz-store.service, restart ployz-nats.service' 'upgrade run restarts its servers'
ok '  which then run that file' runs_own_nats m2

# --- a downgrade

ok "m2 returns to the host's nats-server" on m2 /usr/lib/ployz/choose-nats-server host
ok '  and restarts its servers' ctl upgrade run --yes m2=root@m2
before=$(instances)
for machine in $MEMBERS; do
	cp "$lab/ployz.deb" "$(lab_root "$machine")/root/old.deb"
	must "$machine takes the older package" lab_apt "$machine" install --allow-downgrades /root/old.deb
	must '  and the quorum is whole' within 60 on "$machine" ployzctl quorum show
	is "$(lab_failed "$machine")" '' '  no unit has failed'
	is "$(status_from "10.9.0.${machine#m}")" 200 '  its gateway serves'
done
is "$(instances)" "${before:-none}" 'the instances have stayed'
sed -i 's/replicas: 3/replicas: 4/' "$(lab_root m1)/root/shop.yaml"
ok 'the older version deploys' on m1 ployzctl deploy -f /root/shop.yaml
run ctl upgrade run --yes m1=root@m1 m2=root@m2 m3=root@m3
is "$code $(echo "$out" | grep -c ' upgraded$')" '0 3' 'the machines are upgraded again' || diag "$out$err"
ok '  and have no problems' within 60 ctl doctor

for machine in $MEMBERS; do
	ok "purge on $machine" lab_apt "$machine" purge ployz
	is "$(remains "$machine" | grep -v /var/lib/containers)" '' '  leaves nothing of Ployz'
done
done_testing
