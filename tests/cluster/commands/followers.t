#!/bin/sh
# test: long, 159 s
# Tests that the dependents of a moved service are restarted without the client, and that a pending restart is a problem.
. tests/cluster/commands/commands.sh

PENDING='service site/web has a pending restart'
cat >"$work/site.yaml" <<END
namespace: site
services:
  db: {image: "ployz-hello:1", ports: {http: {port: 8080}}, stop_grace: 1s, mounts: [{volume: data, target: /data}]}
  web: {image: "ployz-hello:1", ports: {http: {port: 8080}}, stop_grace: 1s, replicas: 2, depends_on: [db], replace_with: [db]}
  worker: {image: "ployz-hello:1", ports: {http: {port: 8080}}, stop_grace: 1s, depends_on: [db], placement: {machines: [m1]}}
volumes: {data: {}}
END
on_m1() { # on_m1 SERVICE: prints its committed container on m1.
	on m1 --json ps site 2>/dev/null |
		jq -r "select(.service == \"$1\" and .committed and .machine == \"$(id_of m1)\") | .container"
}
is_replaced() { # is_replaced SERVICE CONTAINER
	now=$(on_m1 "$1")
	[ -n "$now" ] && [ "$now" != "$2" ]
}
is_pending() {
	on m1 doctor 2>&1 | grep -q "$PENDING"
}
# abandon MACHINE PHASE: begins a move of db, and kills the client while the deploy waits before that phase. Sets $deploy.
abandon() {
	touch "$PLOYZ_FAILPOINT/site.$2"
	start "$work/move.log" ployzctl --dir "$lab/m1" migrate site/db --to "$1" --yes
	within 90 grep -q "before phase $2" "$work/move.log" || bail "the move does not begin: $(cat "$work/move.log")"
	kill -KILL "$started"
	deploy=$(sed -n 's/^deploy \([a-z0-9]*\)$/\1/p' "$work/move.log")
	rm "$work/move.log"
}

on m1 deploy -f "$work/site.yaml" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
[ -n "$(on_m1 db)" ] || on m1 migrate site/db --to m1 --yes >"$work/out" 2>&1

echo '# the client is gone'
web=$(on_m1 web) worker=$(on_m1 worker)
abandon m2 lock
rm "$PLOYZ_FAILPOINT/site.lock"
ok 'the dependent is restarted' within 90 is_replaced web "$web"
run on m2 deploy attach "$deploy"
like "$code $(echo "$err" | xargs)" '^0 .*restarts web of namespace site' 'attach follows the restart'
ok 'no problem remains' within 60 on m1 status
is "$(on_m1 worker)" "$worker" 'a service without replace_with keeps running'

echo '# leased is gone too'
web=$(on_m1 web)
abandon m1 trim
inside m1 kill -KILL "$(cat "$lab/m1/run/leased.pid")"
rm "$PLOYZ_FAILPOINT/site.trim"
ok 'the restart is a problem' within 60 is_pending
within 60 on m1 deploy sweep site
ok 'also after a sweep' is_pending
like "$(on m1 plan -f "$work/site.yaml" 2>&1)" 'replace on m1: its restart is pending' 'the next deploy would make up for it'
ok 'and so does the printed step' on m1 restart site/web --wait 10m
ok 'which ends the problem' within 60 on m1 status

echo '# another command has the lease'
web=$(on_m1 web)
abandon m2 unlock
touch "$PLOYZ_FAILPOINT/site.lease"
rm "$PLOYZ_FAILPOINT/site.unlock"
start "$work/attach.log" ployzctl --dir "$lab/m1" deploy attach "$deploy"
within 60 grep -q 'restarts web' "$work/attach.log"
leased=$(cat "$lab/m1/run/leased.pid")
inside m1 kill -STOP "$leased"
mv "$PLOYZ_FAILPOINT/site.lease" "$PLOYZ_FAILPOINT/site.head"
start "$work/other.log" ployzctl --dir "$lab/m2" volume snapshot site
within 60 grep -q 'before phase head' "$work/other.log"
inside m1 kill -CONT "$leased"
ok 'the restart waits' within 60 grep -q 'lease.*; waiting' "$work/attach.log"
rm "$PLOYZ_FAILPOINT/site.head"
ok 'the restart follows' within 90 is_replaced web "$web"

echo '# a failover'
on m1 volume standby site --on m1 --wait 2m >"$work/out" 2>&1 || bail "$(cat "$work/out")"
web=$(on_m1 web)
fault kill m2 >"$work/out"
within 90 sh -c "ployzctl --dir '$lab/m1' doctor 2>&1 | grep -q 'ployzctl failover m2'" || bail 'doctor offers no failover'
run on m1 migrate site/db --from-standby --yes
is "$code $(echo "$err" | grep -c 'restart after it has failed')" '7 0' 'only the clean-up is left' || diag "$out$err"
ok 'the remaining replica is restarted' is_replaced web "$web"
ok 'so is a service whose connections nobody has closed' is_replaced worker "$worker"
is "$(on m1 doctor 2>&1 | grep -c 'pending restart')" 0 'no restart is pending'
done_testing
