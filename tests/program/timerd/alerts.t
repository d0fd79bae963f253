#!/bin/sh
# test: gate, 14 s
# Alerts on one machine with the fake engine: the test message, the first check, and URLs that fail.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

engine_start_fake || bail "$(cat "$work/engine.log")"
cluster_start
host=127.0.0.1:$(free_port) log=$work/requests
start "$work/listener.log" tests/lib/listener "$host" "$log"
within 30 listens "$host" || bail "no listener: $(cat "$work/listener.log")"

lists() { # lists REGEX
	ctl doctor | grep -E -e "$1"
}

run ctl alert add ops --webhook "http://$host/ops/t0ken" --format ntfy --heartbeat "http://$host/moved/t0ken"
exits 0 'an alert is added'
ok 'the first check calls the heartbeat' within 60 grep -q ' GET /moved/t0ken' "$log"
ok 'its redirect is a problem' within 60 lists "heartbeat of alert ops at $host: it redirects"
run ctl alert test ops
like "$code $out" "^1 alert ops: machine .* has called the webhook at $host" 'a test reports each URL'
like "$(cat "$log")" ' POST /ops/t0ken Problems will be sent here' 'and sends a message'
ctl alert add tls --webhook "https://127.0.0.1:$(free_port)/t0ken" >/dev/null
run ctl alert test tls
like "$code $err" '^1 .*: it refuses the connection' 'an https URL is tried'
ctl alert add tls --heartbeat "http://$host/unknown/t0ken" >/dev/null
run ctl alert test tls
like "$code $err" '^1 .*heartbeat .*: it knows no such check' 'a heartbeat to an unknown check fails, despite its status 200'
is "$(grep -rlD skip t0ken "$cluster_dir")" '' 'no file of the machine has a URL'
ctl alert rm tls >/dev/null
run ctl alert rm ops
exits 0 'the alert is removed'
is "$(lists alert)$(ctl secret ls | grep alert)" '' 'with its problem and its secret'
done_testing
