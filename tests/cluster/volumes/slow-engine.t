#!/bin/sh
# test: long, 162 s; needs: clients
# A command waits for a slow engine or daemon and reports that. At its deadline it fails, and no replica moves.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

release() { # release VERSION
	journal_manifest site 'm1, m2' | sed '/^volumes:/d; /mounts:/d' >"$work/site.yaml"
	printf '    replicas: 2\n    env: {VERSION: "%s"}\n' "$1" >>"$work/site.yaml"
}

is_spread() {
	counts="$(engine_has m1 | wc -l) $(engine_has m2 | wc -l)"
	[ "$counts" = '1 1' ] || wrong "the machines have $counts containers"
}

# waits_for PID PHRASE: the process is suspended until the deploy has named it.
waits_for() {
	release "$1"
	kill -STOP "$1"
	start "$work/out" ctl deploy -f "$work/site.yaml"
	within 30 grep -q "waiting for $2 on machine m2" "$work/out" || wrong 'the wait is not shown'
	ctl doctor >"$work/doctor" 2>&1
	grep -Eq 'm2.*(is slow|does not answer)' "$work/doctor" || wrong "doctor: $(cat "$work/doctor")"
	! grep -q '^waiting for' "$work/doctor" || wrong "doctor waits: $(cat "$work/doctor")"
	kill -CONT "$1"
	wait "$started" || wrong "the deploy ends with $?"
	is_spread
	case_result "a deploy waits for $2" "$work/out"
}

machines_start 2
release 0
succeeds deploy -f "$work/site.yaml"
dockerd=$(pgrep -f "dockerd --data-root=$lab/m2/")
waits_for "$dockerd" 'the container engine'
waits_for "$(pgrep -f "/agentd --config $lab/m2/")" agentd
waits_for "$(pgrep -f "/placerd --config $lab/m2/")" placerd

release 1
kill -STOP "$dockerd"
exits_with 6 deploy -f "$work/site.yaml"
said 'machine m2 is too slow.*machine drain m2'
kill -CONT "$dockerd"
within 60 is_healthy || wrong 'the problem stays'
is_spread
case_result 'at the deadline it fails, and moves nothing' "$work/out"

release 2
sed -i 's,\[/bin/testsvc\],[/bin/testsvc\, --start-after\, "5000"],; s,{http: {port: http. path: /health},{exec: [wget\, -qO-\, "http://127.0.0.1:8080/"],' "$work/site.yaml"
start "$work/out" ctl deploy -f "$work/site.yaml"
within 30 eval '[ "$(engine_has m2 | wc -l)" = 2 ]' || wrong 'no candidate is created'
kill -STOP "$dockerd"
within 90 grep -q 'm2: the container engine has not answered for 3' "$work/out" || wrong 'the deploy does not fail'
kill -CONT "$dockerd"
! wait "$started" || wrong 'the deploy succeeds'
said 'waiting for the container engine on machine m2'
within 60 is_healthy || wrong 'the problem stays'
is_spread
case_result 'so it does if the engine stalls while a replica starts' "$work/out"

disk_save m2
within 60 is_healthy || wrong 'the pause leaves a problem'
succeeds scale site/db=1
[ -z "$(engine_has m2)" ] || succeeds migrate site/db --to m1 --yes
turn_off m2
disk_load m2 m2
turn_on m2
within 120 reports instance-uncommitted || wrong 'the old release runs unseen'
succeeds deploy sweep site
! reports instance-uncommitted || wrong 'the sweep leaves it'
case_result 'an instance outside the head is a problem, and its step removes it' "$work/out"

done_testing
