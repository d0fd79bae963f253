#!/bin/sh
# test: long, 95 s; needs: clients
# A webhook that asks for a pause gets it, and then its message. The problem to send is a heartbeat to an unknown check.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

engine_start_fake || bail "$(cat "$work/engine.log")"
cluster_start
host=127.0.0.1:$(free_port) log=$work/requests
start "$work/listener.log" tests/lib/listener "$host" "$log"
within 30 listens "$host" || bail "no listener: $(cat "$work/listener.log")"

shows() { # shows REGEX
	ctl --json alert ls | grep -E -e "$1"
}

ctl alert add ops --webhook "http://$host/limited" --heartbeat "http://$host/unknown" >/dev/null
ok 'the refusal is shown' within 90 shows 'HTTP status 429.*"failures":1,"retry_ms":[0-9]+,"failed_on"'
ok 'the message is delivered later' within 90 shows '"sent"'
pause=$(awk '$3 == "/limited" { at[n++] = $1 } END { print int((at[1] - at[0]) / 100) }' "$log")
ok "not before the 35 s of Retry-After: $pause s" test "$pause" -ge 35
like "$(cut -d ' ' -f 2 "$log" | xargs)" 'POST GET GET.* POST' 'the heartbeat continues meanwhile'
like "$(grep ' /limited' "$log" | sed -n 2p)" 'it knows no such check' 'the message still has the problem'
unlike "$(shows .)" 'webhook_error|failures|retry_ms|failed_on' 'and the success ends the back-off'
done_testing
