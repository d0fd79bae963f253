# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the libraries and the cases share these variables
# The view from outside the cluster: a visitor of $ns.test, and a webhook. What Ployz reports is held against what the
# visitor gets.

NOTICE_S=30

unnoticed=0 false_alarms=0 crowd_pids=''
alerts=$work/alerts

# webhook_begin: adds an alert with a heartbeat to a new cluster.
webhook_begin() {
	[ -z "${listener_pid-}" ] || end_pid "$listener_pid"
	webhook=$(address m1 | sed 's/[0-9]*$/254/'):8099
	: >"$alerts"
	start "$work/listener.log" tests/lib/listener "$webhook" "$alerts"
	listener_pid=$started
	must within 30 listens "$webhook"
	must ctl alert add ops --format ntfy --webhook "http://$webhook/ops" --heartbeat "http://$webhook/beat"
	must within 60 has_checked 1
}

has_checked() { # has_checked COUNT: whether the alert has had that many checks.
	[ "$(grep -c ' /beat' "$alerts")" -ge "$1" ]
}

visitor_start() {
	echo 'unknown 0' >"$work/visitor"
	start "$work/visitor.log" tests/soak/incidents/visitor "$gateway" "$ns.test" "$page" "$work/visitor"
	visitor_pid=$started
	must within 30 visitor_was served 0
}

visitor_was() { # visitor_was served|failed SECONDS
	read -r visit_result visit_s <"$work/visitor"
	[ "$visit_result" = "$1" ] && [ "$visit_s" -ge "$2" ]
}

# crowd_start NAME COUNT PATH [TIMEOUT]: starts further visitors, whose results are in $work/NAME.1 and so on.
crowd_start() {
	for member in $(seq "$2"); do
		start "$work/crowd.log" tests/soak/incidents/visitor "$gateway" "$ns.test" "$3" "$work/$1.$member" "${4:-3}"
		crowd_pids="$crowd_pids $started"
	done
}

crowd_was() { # crowd_was NAME served|failed SECONDS
	awk -v result="$2" -v least="$3" '$1 != result || $2 < least { exit 1 }' "$work/$1".*[0-9]
}

visitors_end() {
	for member in $visitor_pid $crowd_pids; do
		end_pid "$member"
	done
	crowd_pids=''
}

# problems_are FILTER: whether jq's filter holds for the problems of `status`.
problems_are() {
	ctl --json status 2>/dev/null | jq -c .problems >"$work/problems"
	[ -s "$work/problems" ] && jq -e --arg host "$ns.test" "$1" "$work/problems" >/dev/null
}

host_is_fine() {
	problems_are 'all(.what | contains($host) | not)'
}

miss() {
	unnoticed=$((unnoticed + 1))
	tap_result 1 "$name: $1"
}

false_alarm() {
	false_alarms=$((false_alarms + 1))
	tap_result 1 "$name: $1"
}

# One look decides; `status` gets no second chance. The sites with one cause are one problem.
judge_outage() {
	must within 120 has_lasted
	problems_are '.[0] as $first | any(.[]; (. == $first or (.cause and .cause == $first.cause)) and (.what | contains($host)))' ||
		miss "the first problem does not name the host: $(cat "$work/problems")"
	problems_are ".[0] | (.cause // .).kind | test(\"^($outage)\$\")" || miss "the cause is not $outage: $(cat "$work/problems")"
	happens 90 grep -Eq "(problem|also): [^\\\\]*($alerted)\\.test" "$alerts" || miss "no alert names the host: $(grep ' /ops' "$alerts" | tail -n 3)"
}

# stays_quiet SECONDS: neither `status` nor an alert may name the host in this time.
stays_quiet() {
	quiet_until_s=$(($(uptime_s) + $1))
	while [ "$(uptime_s)" -lt "$quiet_until_s" ]; do
		host_is_fine || { false_alarm "the site works: $(cat "$work/problems")"; return; }
		sleep 2
	done
	! grep "$ns\\.test" "$alerts" >"$work/sent" || false_alarm "alerts were sent: $(cat "$work/sent")"
}

judge_report() {
	if [ -n "$outage" ]; then
		judge_outage
	else
		must within 60 visitor_was served 1
		happens 30 host_is_fine || false_alarm "the visitor is served: $(cat "$work/problems")"
	fi
	happens 30 problems_are "$reported" || miss "the problems do not match $reported: $(cat "$work/problems")"
	[ -z "${SHOW-}" ] || diag "$(ctl doctor 2>&1; grep ' /ops' "$alerts" | tail -n 1)"
}

judge_recovery() {
	must within 60 visitor_was served 1
	happens 30 host_is_fine || false_alarm "the problem does not end: $(cat "$work/problems")"
	[ -z "$outage" ] || happens 90 grep -Eq "ended: [^\\\\]*($alerted)\\.test" "$alerts" || false_alarm 'no alert reports the end'
}

# Deploys, rolls back and drains under requests. The worker's replacement takes longer than an alert waits.
good_changes() {
	restore() { true; }
	name=good-changes ns=market page=/fetch/db:8080/ released='' file=$project/market.yaml
	manifest $ns 'm1, m2, m3' m3 | sed 's/replicas: 1/replicas: 3/' >"$file"
	echo '  worker: {image: "app:1.0", update: stop-first, stop_grace: 1s, placement: {machines: [m1]}}' >>"$file"
	release 'first release'
	edit 's/\[m3\]/[m2, m3]/'
	release 'allow a second machine'
	web_runs 1.1
	edit 's/worker: {/&env: {SLOW: start}, ready: {running: 40s}, /'
	release 'a good release'
	must ctl rollback $ns --why 'a good rollback'
	must ctl machine drain m3 --all --yes
	must ctl machine activate m3
	must within 120 has_checked $(($(grep -c ' /beat' "$alerts") + 3))
	must visitor_was served 15
	if grep ' /ops' "$alerts" >"$work/sent"; then
		false_alarm "alerts were sent: $(cat "$work/sent")"
	else
		tap_result 0 'a deploy, a rollback and a drain send no alert'
	fi
}
