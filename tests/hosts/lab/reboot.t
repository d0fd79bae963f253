#!/bin/sh
# test: long, 126 s; needs: clients package
# A plain reboot finishes the requests, stops the containers properly, and sends only the alert of a site that is down. A gateway
# serves after a boot without its engine.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

deploy_web() { # deploy_web NAMESPACE KEYS
	on m1 ployzctl deploy -f - <<-END
	namespace: $1
	services:
	  web: {image: "docker.io/plt/svc:1", pull: never, command: [/bin/testsvc], ports: {http: {port: 8080}},
	        stop_signal: SIGQUIT, stop_grace: 1s, routes: [{http: {port: http, hosts: [$1.test]}}], $2}
	END
}

page() { # page GATEWAY HOST PATH: prints the status.
	on m1 curl -s -o /dev/null -m 20 -w '%{http_code}\n' -H "Host: $2.test" "http://$1$3"
}

visit() {
	while sleep 0.1; do page m1 site /; done
}

lists_docker() {
	on m1 ployzctl protect --dry-run | grep 'Docker:.*m3'
}

has_alerts() { # has_alerts COUNT
	[ "$(grep -c POST "$alerts")" -ge "$1" ]
}

shut_down() {
	on m3 systemctl --no-block --job-mode=replace-irreversibly start reboot.target
	within 60 lab_is_off m3 && lab_kill m3
}

lab_begin
for member in m1 m2 m3; do
	lab_machine $member
	lab_install $member
	lab_image $member
done
ok 'a cluster of three' on m1 sh -c 'ployzctl init shop && ployzctl machine add m2 m3' || bail 'there is no cluster'
alerts=$(lab_root m1)/root/alerts
cp tests/lib/listener "$(lab_root m1)/root/" && : >"$alerts"
on m1 systemd-run --quiet /root/listener 10.9.0.1:9000 /root/alerts
ok 'a site has three replicas' deploy_web site 'replicas: 3'
ok 'another one is bound to m3' deploy_web bound 'placement: {machines: [m3]}'
ok 'the cluster is protected' on m1 ployzctl protect --yes --webhook http://10.9.0.1:9000/hook
ok 'the list names live-restore' lists_docker
on m3 sh -c 'echo "{\"live-restore\": true}" >/etc/docker/daemon.json && systemctl reload docker'
ok '  until its step is taken' within 30 eval '! lists_docker'

start "$work/visits" visit
visitor=$started
start "$work/long" page m3 bound /slow/6000
within 30 on m3 sh -c 'ss -Htn state established "sport = :80" | grep .' >/dev/null
ok 'the machine shuts down' shut_down
is "$(cat "$work/long")" 200 '  after its gateway has finished a request'
ok 'the site that is down is sent' within 120 has_alerts 1
lab_boot m3
ok '  and so is its return' within 180 has_alerts 2
ok 'no problem remains' within 120 on m1 ployzctl status
end_pid "$visitor"
is "$(sort -u "$work/visits")" 200 'the other site has failed no request'
ok 'nothing else is sent' eval '! happens 40 has_alerts 3'
is "$(grep -o '"kind":"[a-z-]*"\|machine rm' "$alerts" | xargs)" 'kind:site-down kind:site-down' '  also not within these two' ||
	diag "$(cat "$alerts")"
like "$(on m3 journalctl -m -u docker -u ployz-shutdown)" 'failed to exit within 1.* of signal 3' 'the containers have got their stop signal'
like "$(on m3 docker info 2>&1)" 'Live Restore Enabled: true' '  and live-restore is on again'

echo '{' >"$(lab_root m3)/etc/docker/daemon.json"
lab_kill m3
lab_boot m3
ok 'a gateway serves without its engine' within 60 eval '[ "$(page m3 site /)" = 200 ]'
ok '  which has not started' eval '! on m3 ip link show ployz0'
done_testing
