#!/bin/sh
# test: long, 132 s; needs: clients package
# Real ufw and firewalld on booted machines: m1 has ufw and Docker, m2 firewalld and Podman, m3 firewalld and Docker, and
# m4 ufw and Podman.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

HELLO=/root/examples

rules() { # rules MACHINE
	on "$1" sh -c 'ufw show added; firewall-cmd --permanent --list-all-zones' 2>&1
}

# succeeds NAME MACHINE COMMAND…
succeeds() {
	succeeds_name=$1
	shift
	ok "$succeeds_name" on "$@"
}

greets() { # greets FROM TO
	for _ in 1 2 3 4; do
		on "$1" curl -fsS --max-time 5 -H 'Host: hello.localhost' "http://$2/" | grep '^Greetings from' || return
	done
}

# refused NAME PATTERN
refused() {
	run on m1 ployzctl init shop
	like "$code $err" "^6 ployzctl: cannot $2" "init refuses $1"
}

# publish MACHINE: deploys a service there with a tcp route on port 8000, and with the published port 8001.
publish() {
	cat >"$(lab_root "$1")/root/compose.yaml" <<END
name: ports
services:
  web:
    image: ployz-hello:1
    ports: ["8000:8080", {target: 8080, published: 8001, mode: host}]
    stop_grace_period: 1s
    x-ployz: {placement: {machines: [$1]}}
END
	run on "$1" ployzctl deploy -f /root/compose.yaml
	exits 0 "a project with ports is deployed on $1"
	printf '%s\n' "$out" "$err" >"$work/published"
}
reaches() { # reaches FROM TO:PORT
	on "$1" curl -fs --max-time 5 "http://$2/health.txt" >/dev/null
}
# follow MACHINE: runs the commands that the last publish has printed for that machine.
follow() {
	sed -n "s/.* on machine $1 drops .* run .\(.*\). there.*/\1/p" "$work/published" >"$work/commands"
	[ -s "$work/commands" ] && on "$1" sh -ec "$(cat "$work/commands")"
}

lab_begin
lab_machine m1 docker
lab_machine m2 podman
cp -r examples "$(lab_root m1)/root"
on m1 sh -c 'ufw logging off; ufw allow 22/tcp; ufw allow 80/tcp && ufw --force enable' >"$work/ufw" 2>&1 ||
	bail "ufw does not start: $(cat "$work/ufw")"
on m2 systemctl enable --quiet --now firewalld || bail "firewalld does not start: $(on m2 journalctl -n 20 -u firewalld)"
# The operator's own rule, which is not loaded yet.
on m2 firewall-cmd --quiet --permanent --add-port=80/tcp
for machine in m1 m2; do
	lab_install $machine
	rules $machine >"$work/$machine.before"
done

on m1 sed -i 's/^IPV6=yes/IPV6=no/' /etc/default/ufw
refused 'a ufw without IPv6' 'create the mesh: .*; set IPV6=yes'
on m1 sed -i 's/^IPV6=no/IPV6=yes/' /etc/default/ufw
on m1 ufw deny 51820/udp >/dev/null
refused "a ufw that denies the mesh's port" 'add the rule `ufw allow 51820/udp`'
on m1 ufw delete deny 51820/udp >/dev/null
on m1 sysctl -qw net.ipv6.conf.default.disable_ipv6=1
refused 'a host without IPv6' 'create the mesh: .*disable_ipv6=0'
on m1 sysctl -qw net.ipv6.conf.default.disable_ipv6=0
on m1 /usr/lib/ployz/choose-nats-server host >/dev/null
for row in 'nats-server|nats-server: v2.10.25|2.10.26' 'haproxy|HA-Proxy version 2.2.9-2|2.6'; do
	program=/usr/local/bin/${row%%|*}
	printf '#!/bin/sh\necho %s\n' "$(echo "$row" | cut -d '|' -f 2)" >"$(lab_root m1)$program"
	on m1 chmod 755 "$program"
	refused "an old ${row%%|*}" "use $program: version .*; install .* ${row##*|} or newer"
	on m1 rm "$program"
done

# The package of nats-server's makers installs it in /usr/bin.
on m1 mv /usr/sbin/nats-server /usr/bin
run on m1 ployzctl init shop
exits 0 'ufw: init succeeds, with nats-server in /usr/bin'
like "$out" 'add the firewall rule ufw allow 51820/udp' '  and prints its rules'
unlike "$out" '80/tcp' "  but not one that the operator has made"
token=$(on m1 ployzctl machine invite 2>/dev/null)
on m2 sh -c 'ip link add lan0 type veth; ip address add 10.0.0.5/8 dev lan0'
run on m2 ployzctl join "$token"
like "$code $err" '^6 .*which Podman refuses' 'join refuses Podman in a wider network'
on m2 ip link delete lan0
run on m2 ployzctl join "$token"
exits 0 'firewalld: join succeeds'
like "$out" 'add the firewall rule firewall-cmd --zone=trusted --add-interface=ployz-mesh' '  and prints its rules'

succeeds "ufw and firewalld: the example's image is built" m1 $HELLO/image
succeeds '  and its manifest is deployed' m1 ployzctl deploy -f $HELLO/hello.yaml
ok '  the gateway behind ufw answers' greets m2 m1
ok '  the gateway behind firewalld answers' greets m1 m2
ok '  doctor finds no problem' within 30 on m1 ployzctl doctor

lab_image m2
cat >"$(lab_root m1)/root/data.yaml" <<'END'
namespace: data
volumes: {data: {owner: "1234:5678"}}
services:
  db:
    image: docker.io/plt/svc:1
    user: "1234:5678"
    command: [/bin/testsvc]
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [data.test]}}]
    ready: {http: {port: http, path: /health}, interval: 500ms}
    stop_grace: 1s
    mounts: [{volume: data, target: /data}]
    placement: {machines: [m1]}
END
succeeds "  m2's image runs on m1, with a volume that has an owner" m1 ployzctl deploy -f /root/data.yaml
succeeds '  that user writes to it' m1 curl -fsS -H 'Host: data.test' http://m1/append/row/data/journal
on m1 sh -c 'sed -i "s/.m1./[m1, m2]/" /root/data.yaml && ployzctl deploy -f /root/data.yaml' >"$work/deploy" 2>&1
succeeds '  the volume moves to m2' m1 ployzctl migrate data/db --to m2 --yes
like "$(on m1 curl -sS -H 'Host: data.test' http://m1/file/data/journal)" '^row' '  with its data'

publish m1
ok '  Docker opens the published port in ufw' reaches m2 m1:8001
is "$(reaches m2 m1:8000 || echo closed) $(reaches m1 m2:8000 || echo closed)" 'closed closed' '  the route is closed'
for machine in m1 m2; do
	ok "  the deploy has printed a rule for $machine" follow $machine
done
ok '  which opens it in ufw' reaches m2 m1:8000
ok '  and in firewalld' reaches m1 m2:8000
publish m2
ok '  Podman opens the published port in firewalld' reaches m1 m2:8001
on m1 sh -c 'ufw delete allow 8000/tcp && ployzctl ns rm ports --yes' >/dev/null
on m2 firewall-cmd --quiet --permanent --remove-port=8000/tcp

lab_reboot m2 || bail 'm2 does not boot'
ok 'firewalld: the rules last over a reboot' within 90 on m1 ployzctl doctor
on m1 ufw delete allow in on ployz0 to any port 53 >/dev/null
run on m1 ployzctl doctor
like "$out" 'ufw prepend allow in on ployz0 to any port 53`' 'ufw: doctor prints a rule that was deleted'

on m2 systemctl stop firewalld
for machine in m2 m1; do
	succeeds "uninit succeeds on $machine" $machine ployzctl uninit --yes
done
on m2 systemctl start firewalld
for machine in m1 m2; do
	is "$(rules $machine | diff "$work/$machine.before" -)" '' "  the firewall of $machine is as it was"
	lab_remove $machine
done

lab_machine m3 docker
# firewalld removes Docker's rules when it starts.
on m3 sh -c 'systemctl enable --quiet --now firewalld && systemctl restart docker'
lab_install m3
cp -r examples "$(lab_root m3)/root"
succeeds "firewalld and Docker: the example's session" m3 sh -ec \
	"ployzctl init shop; $HELLO/image; ployzctl deploy -f $HELLO/hello.yaml; ployzctl doctor"
ok '  the gateway answers' greets m3 m3
succeeds '  uninit succeeds' m3 ployzctl uninit --yes
is "$(rules m3 | grep ployz)" '' '  and leaves no rule'

lab_machine m4 podman
on m4 sh -c 'ufw logging off; ufw --force enable' >"$work/ufw" 2>&1 || bail "ufw does not start: $(cat "$work/ufw")"
lab_install m4
cp -r examples "$(lab_root m4)/root"
succeeds 'ufw and Podman: init' m4 sh -ec "ployzctl init shop; $HELLO/image"
publish m4
ok '  the deploy has printed rules' follow m4
ok '  which open the route' reaches m3 m4:8000
ok '  and the published port' reaches m3 m4:8001
done_testing
