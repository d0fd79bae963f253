# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that has these features: kept logs, health and route keys, a branch with its own variable, and trusted
# proxies.

release_has ship || return 0

put m1 kept.yaml <<'END'
namespace: kept
services:
  web:
    image: plt/timed:1
    command: [/bin/sh, -c, 'echo "started as $SAY" && exec /bin/testsvc']
    env: {SAY: first}
    placement: {machines: [m2]}
    traffic: any
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [kept.test], sticky: true, compress: true, max_errors: 50%}}]
    ready: {http: {port: http, path: /health}, interval: 200ms, check_interval: 3s, check_retries: 4, restart_after: 10m}
    stop_grace: 1s
END
ok_or_bail 'the release deploys its health and route keys' ctl m1 deploy -f /root/kept.yaml
on m1 sed -i 's/SAY: first/SAY: second/' /root/kept.yaml
ok_or_bail 'the release replaces that instance' ctl m1 deploy -f /root/kept.yaml
ok_or_bail 'the release makes a branch with a variable' ctl m1 branch kept twig --env SAY=own --host kept.test=twig.test
ok_or_bail 'the release trusts a proxy' ctl m1 route trust 192.0.2.0/24

format5_check() { # format5_check WHEN
	like "$(ctl m1 logs kept/web 2>&1)" 'started as first' "$1, the log of the replaced instance is kept"
	like "$(on m1 curl -si -H 'Host: kept.test' http://10.9.0.1/)" '^[Ss]et-[Cc]ookie:' "$1, the route is sticky"
	like "$(ctl m1 route trust 2>&1)" '192\.0\.2\.0/24' "$1, the proxy is trusted"
	like "$(ctl m1 ns manifest kept)" 'check_retries: 4' "$1, the manifest has the user's keys"
	ok "$1, the manifest changes nothing" ctl m1 plan -f /root/kept.yaml
	ok "$1, nor does it in the branch" ctl m1 plan -f /root/kept.yaml --namespace twig
	ok "$1, the branch has its variable" within 30 serves twig /env/SAY own
}
format5_check 'in the release'
