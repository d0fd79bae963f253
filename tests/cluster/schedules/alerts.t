#!/bin/sh
# test: long, 198 s
# Tests alerts on three machines with the fake engine: webhooks that work and fail, the loss of the machine that runs
# the checks, and the loss of the quorum. It prints how long each alert has taken.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY
engine_kept
lab_store=
lab_start 3 --engine "$work/engine"
host=$(address m1 | sed 's/[0-9]*$/254/'):8099
log=$work/requests
: >"$log"
start "$work/listener.log" tests/lib/listener "$host" "$log"
within 30 listens "$host" || bail "no listener: $(cat "$work/listener.log")"

got() { # got PATH REGEX: whether a message to that path matches.
	grep -Eq -e "^[0-9]+ POST /$1/t0ken .*$2" "$log"
}
opened() { # opened KIND OBJECT: prints the messages of alert ops that announce the problem.
	grep ' POST /ops/' "$log" | sed 's/"ended":.*//' | grep "\"kind\":\"$1\",\"object\":\"$2\""
}
has_ended() { # has_ended KIND
	got ops "\"ended\":.*\"kind\":\"$1\""
}
lists() { # lists MACHINE REGEX: whether `doctor` lists such a problem.
	on "$1" doctor 2>&1 | tee "$work/doctor" | grep -Eq -e "$2" || { cat "$work/doctor" && false; }
}
runner_of() { # runner_of MACHINE: prints the machine that runs the checks.
	on "$1" alert ls | awk '$1 == "ops" && $5 == "ok" { print $(NF - 1) }' | grep .
}
since() { # since CENTISECONDS: prints the seconds until the first line of standard input.
	read -r at _
	echo $(((${at:-0} - $1 + 99) / 100))
}

# --- a webhook and a heartbeat

within 90 on m1 doctor || bail 'the cluster has problems'
printf 'http://%s/ops/t0ken\nhttp://%s/beat/t0ken\n' "$host" "$host" | on m2 alert add ops --webhook - --heartbeat - >"$work/out" 2>&1
like "$(cat "$work/out")" '^alert ops added' 'an alert is added, with its URLs from standard input'
run on m3 alert test ops
exits 0 'it can be tested at once'
ok 'the test message arrives' got ops '"test":true'
ok 'one machine runs the checks' within 30 runner_of m1
runner=$(runner_of m1)
ok 'the monitor is called again and again' within 60 awk '/ GET \/beat\/t0ken/ { n++ } END { exit n < 3 }' "$log"
is "$(grep -c ' POST ' "$log")" 1 'a healthy cluster sends nothing'

# --- webhooks that fail

on m1 alert add slow --webhook "http://$host/slow/t0ken" >/dev/null
on m1 alert add moved --webhook "http://$host/moved/t0ken" --format ntfy >/dev/null
on m1 alert add failing --webhook "http://$host/failing/t0ken" --format slack >/dev/null
run on m1 alert test moved
like "$code $err" "^1 .*cannot call the webhook of alert moved at $host from machine m.: it redirects" 'a test reports a redirect'

# --- the machine that runs the checks is switched off

other=$(others "$runner" | cut -d ' ' -f 1) last=$(others "$runner" | cut -d ' ' -f 2)
diag "the checks run on $runner; $(on "$other" quorum show | grep -i leader | xargs)"
off=$(centiseconds)
fault kill "$runner"
within 120 opened machine-unreachable "$(id_of "$runner")"
took=$(opened machine-unreachable "$(id_of "$runner")" | since "$off")
ok "the loss of that machine is sent within 60 s, beside a slow webhook: $took s" test "$took" -ge 20 -a "$took" -le 60
ok 'with its name and its next step' got ops "machine $runner does not answer.*\"next\":\"start the machine"
ok 'a webhook that fails is a problem' within 60 lists "$other" "webhook of alert failing at $host: it answers with HTTP status 500"
like "$(cat "$work/doctor")" 'webhook of alert slow .*does not answer within 5 s' 'so is a slow one'
like "$(cat "$work/doctor")" 'webhook of alert moved .*it redirects' 'and one that redirects'
unlike "$(cat "$log")" ' /followed' 'the redirect is not followed'
ok 'the other alerts receive that problem' within 60 opened alert-undelivered failing/webhook
: >"$log.works"
ok 'the webhook gets its message when it works again' within 60 got failing "problem: machine $runner does not answer"
for name in slow moved failing; do
	on "$other" alert rm "$name" >/dev/null
done
is "$(on "$other" secret ls | grep -o '^system/[a-z-]*')" system/ployz-alert-ops 'the URLs are removed with their alerts'

# --- two of three machines are off, and the last timerd restarts

off=$(centiseconds)
fault kill "$other"
sleep 8
inside "$last" kill -KILL "$(cat "$lab/$last/run/timerd.pid")" || fail 'timerd is restarted'
within 120 got ops '"kind":"store-unreachable"'
took=$(grep ' POST /ops/.*"kind":"store-unreachable"' "$log" | since "$off")
ok "the loss of the quorum is sent, although timerd has restarted: $took s" test "$took" -ge 20
ok 'a problem that cannot be seen has not ended' eval '! has_ended machine-unreachable'

# --- the machines return

fault start "$runner"
fault start "$other"
ok 'the end of the first problem is sent' within 120 has_ended machine-unreachable
ok 'and the end of the one that was sent without a quorum' within 120 has_ended store-unreachable
is "$(opened machine-unreachable "$(id_of "$runner")" | wc -l)" 1 'no change of the machine has repeated the first problem'

# Two machines are a majority, so these messages can arrive while the third is still starting.
ok 'all machines answer again' within 90 all_answer
run on m1 events
like "$out" 'removed alert slow' 'the log shows the alerts'
is "$({ echo "$out" && on m1 --json alert ls && on m1 --json status; } | grep -c t0ken) $(grep -rlD skip t0ken "$lab" | xargs)" '0 ' \
	'no output, log or file of a machine has a URL'
on m1 alert rm ops >/dev/null
sleep 10 # for a check that has begun
lines=$(wc -l <"$log")
sleep 35
is "$(wc -l <"$log")" "$lines" 'nothing is called after the last alert is removed'
[ "$tap_failed" -eq 0 ] || diag "$(cut -c -600 "$log"; tail -n 20 "$lab"/m*/log/timerd.log)"
done_testing
