# shellcheck shell=sh
# shellcheck disable=SC2154 # the variables are shared with tests/release/machines.sh and its other steps
# The upgraded gateways serve HTTPS without a further step.

put m1 secure.yaml <<'END'
namespace: secure
services:
  web:
    image: plt/svc:1
    entrypoint: [/bin/testsvc]
    ready: {running: 200ms}
    stop_grace: 1s
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [secure.test], tls: local}}]
END
ok 'a route with tls is deployed after the upgrade' ctl m1 deploy -f /root/secure.yaml
ctl m1 cert ca | put m1 ca.pem
for member in m1 m2 m3; do
	ok "$member serves it" on m1 curl -fsS --max-time 10 --cacert /root/ca.pem --connect-to "::$member:443" https://secure.test/
done
ok 'the namespace is removed' ctl m1 ns rm secure --yes
