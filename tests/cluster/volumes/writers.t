#!/bin/sh
# test: long, 95 s; needs: clients
# Deploys that give an exclusive volume another writer: the writers never overlap, and no deploy meets agentd's check.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# service NAME VOLUME [KEYS]: a service that appends a random id of its process to the volume, 20 times a second. The
# host name would not do, because a replacement keeps it. VOLUME may be empty.
service() {
	cat <<-END
	  $1: {image: $image, pull: never, stop_grace: 100ms, restart: always, ready: {running: 1s}, ${3:+$3,}
	    mounts: [${2:+{volume: $2, target: /data\}}],
	    command: [/bin/sh, -c, 'read id </proc/sys/kernel/random/uuid; while busybox usleep 50000; do echo \$id >>/data/log; done 2>&-']}
	END
}

# manifest NAMESPACE [MODE]: takes the services from the standard input.
manifest() {
	printf 'namespace: %s\nvolumes: {data: {mode: %s}, more: {}}\nservices:\n' "$1" "${2:-exclusive}" >"$work/next.yaml"
	cat >>"$work/next.yaml"
}

deploys() {
	succeeds deploy -f "$work/next.yaml" --yes
}

# For a deploy that takes a volume from a service that stays.
hands_over() {
	is_refused 6 'service app .*volume (data|more)' deploy -f "$work/next.yaml" --yes
	succeeds deploy -f "$work/next.yaml" --yes --accept-hidden-data
}

log_of() { # log_of NAMESPACE VOLUME
	echo "$(volumes_dir m1)/ployz.$1.$2/_data/log"
}

# has_turns NAMESPACE VOLUME COUNT: the log has this many runs of lines of one container.
has_turns() {
	turns=$(uniq "$(log_of "$1" "$2")" | wc -l)
	[ "$turns" -eq "$3" ] || wrong "the writers of $1/$2 have taken $turns turns instead of $3"
}

machines_start 1

service app data | manifest shop && deploys
{ service app '' 'depends_on: [db]' && service db data; } | manifest shop && hands_over
said 'stop-first: service db becomes the only writer of volume data'
has_turns shop data 2
case_result 'a volume passes to a service on which its old writer depends' "$work/out"

{ service app more && service db data; } | manifest shop && deploys
{ service app data && service db more; } | manifest shop && hands_over
has_turns shop data 3
has_turns shop more 2
case_result 'two services exchange their volumes' "$work/out"

{ service app '' && service db data | sed 's/while/hostname >>\/data\/log; exit 1; while/'; } | manifest shop
! ctl deploy -f "$work/next.yaml" --yes --accept-hidden-data >"$work/out" 2>&1 </dev/null || wrong 'the deploy succeeds'
has_turns shop data 5
case_result 'after a failed deploy, the old writer continues alone' "$work/out"

service db data 'replicas: 3' | manifest many colocated && deploys
service db data 'env: {V: two}' | manifest many && deploys
last=$(tail -n 1 "$(log_of many data)")
[ "$(sed -n "/$last/,\$p" "$(log_of many data)" | uniq)" = "$last" ] || wrong 'an old replica writes beside the new one'
case_result 'a colocated volume becomes exclusive' "$work/out"

service db data 'replicas: 3' | manifest few colocated && deploys
service db data | manifest few && deploys
said 'volume data becomes exclusive'
last=$(tail -n 1 "$(log_of few data)")
[ "$(sed -n "/$last/,\$p" "$(log_of few data)" | uniq)" = "$last" ] || wrong 'an old replica writes beside the new one'
case_result 'also if the service itself does not change' "$work/out"

service db data 'pre_deploy: {command: [/bin/true]}' | manifest many && deploys
said 'warning: the pre_deploy command of service db and the old instance of service db can both write'
case_result 'the plan warns about pre_deploy' "$work/out"

# The first deploy ends before its clean-up, and leaves a writer that no head names.
service app data | manifest late && deploys
service app '' | manifest late
touch "$PLOYZ_FAILPOINT/late.clean"
start "$work/held.log" ployzctl --dir "$cluster_dir" deploy -f "$work/next.yaml" --yes --accept-hidden-data
is_committed() {
	ctl ps late | grep -q 'not committed' && ctl --json ns show late | grep -q '"revision":2'
}
within 60 is_committed || wrong 'the deploy does not commit'
inside m1 pkill -KILL -x leased
rm "$PLOYZ_FAILPOINT/late.clean"
{ service app '' && service db data; } | manifest late
within 120 ctl deploy -f "$work/next.yaml" --yes >"$work/out" 2>&1 </dev/null || wrong 'no deploy succeeds'
has_turns late data 2
! grep 'has one writer' "$lab/m1/log/agentd.log" || wrong 'agentd has refused a start'
case_result 'the writer of a pending clean-up is removed first' "$work/out"

# release WORD WORKER…: the workers write the word to a log, and ignore their stop signal unless it is `good`. They do not
# mount the volume that is restored. db marks each of its starts in that log.
release() {
	word=$1
	shift
	common="image: $image, pull: never, restart: always, ready: {running: 1s}"
	cat <<-END
	namespace: back
	volumes: {data: {snapshot: before-deploy}, more: {mode: colocated}}
	services:
	  db: {$common, stop_grace: 100ms, mounts: [{volume: data, target: /data}, {volume: more, target: /more}],
	    command: [/bin/sh, -c, 'echo start >>/more/log; exec busybox sleep 9999']}
	END
	for worker; do
		cat <<-END
		  ${worker%:*}: {$common, stop_grace: 5m, update: ${worker#*:}-first, mounts: [{volume: more, target: /more}],
		    command: [/bin/sh, -c, 'trap "[ $word != good ] || exit" TERM; while busybox usleep 50000; do echo $word >>/more/log; done']}
		END
	done
}
release good replaced:start pausing:stop >"$work/next.yaml" && deploys
release bad replaced:start pausing:start retiring:start >"$work/next.yaml" && deploys
release bad replaced:start pausing:start added:start >"$work/next.yaml" && deploys
began=$(date +%s)
succeeds rollback back --with-data --to 1 --yes
[ $(($(date +%s) - began)) -lt 120 ] || wrong 'the rollback waits for a grace period'
said 'the old instances of .*retiring.* get at most 10 s to stop'
has_good_writes() {
	[ "$(tac "$(log_of back more)" | sed '/start/q' | grep -c good)" -ge 20 ]
}
within 30 has_good_writes || wrong 'the earlier release does not run'
! tac "$(log_of back more)" | sed '/start/q' | grep -q bad || wrong 'the later release writes after the restore'
case_result 'a rollback with data first ends the replaced, removed and retiring instances' "$work/out"
done_testing
