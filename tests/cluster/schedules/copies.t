#!/bin/sh
# test: long, 113 s; needs: clients
# What a copy of a volume means for jobs and other commands, and what a scale means for snapshots.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

deploy_version() { # deploy_version NUMBER
	job="image: $image, schedule: '0 0 29 2 *', command: [/bin/sh, -c, 'echo ran']"
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	volumes: {data: {snapshot: before-deploy, keep_snapshots: 1}}
	services:
	  web: {image: $image, command: [/bin/testsvc], stop_grace: 1s, env: {VERSION: v$1}}
	  light: {$job}
	  heavy: {$job, mounts: [{volume: data, target: /data}]}
	END
	succeeds deploy -f "$work/shop.yaml"
}

hold_before() { # hold_before PHASE ARGUMENT…
	phase=$1
	shift
	: >"$PLOYZ_FAILPOINT/shop.$phase"
	ctl_start "$work/$phase" "$@"
	within 60 held "$phase" "$work/$phase" || bail "$(cat "$work/$phase")"
}

ends_well() { # ends_well OUTPUT
	within 60 ctl_ended "$1" && [ "$(ctl_code "$1")" = 0 ] || wrong "a command fails or waits: $(cat "$1")"
}

runs() { # runs JOB
	ctl_start "$work/$1-$phase" schedule run "shop/$1"
	ends_well "$work/$1-$phase"
}

machines_start 1
deploy_version 1

hold_before copy volume snapshot shop/data
runs light
runs heavy
succeeds run shop/web -- /bin/sh -c 'echo ran'
case_result 'jobs and `run` do not wait for a copy' "$work/out"

run ctl restart shop/web
command=$(printf '%s\n' "$err" | tr -s '\n ' ' ' | sed -n 's/.*run `ployzctl \([^`]*\)` to cancel that copy.*/\1/p')
# shellcheck disable=SC2086 # the words of the command
succeeds $command
rm "$PLOYZ_FAILPOINT/shop.copy"
succeeds restart shop/web
case_result 'a blocked command prints how to cancel the copy' "$work/out"

hold_before capture volume snapshot shop/data
ctl_start "$work/frozen" schedule job shop/heavy
runs light
within 30 grep -q 'frozen for a copy; waiting' "$work/frozen" || wrong 'the job with the volume does not wait'
rm "$PLOYZ_FAILPOINT/shop.capture"
ends_well "$work/capture"
ends_well "$work/frozen"
case_result 'a freeze delays only the job that mounts the volume' "$work/frozen"

start "$work/runs" sh -c 'while ployzctl --dir "$1" schedule job shop/heavy; do :; done' sh "$cluster_dir"
for number in $(seq 10); do
	succeeds volume snapshot shop/data --name "busy-$number"
done
! gone "$started" || wrong 'a run has failed'
end_pid "$started"
case_result 'snapshots and runs that start together both succeed' "$work/runs"

deploy_version 2
succeeds scale shop/web=2
is_refused 1 'a scale takes none' rollback shop --with-data --yes
succeeds schedule add night --cron @yearly -- scale shop/web=1
succeeds schedule run night
succeeds restart shop/web
succeeds rollback shop --to 2 --with-data --yes
case_result 'scales and a restart push out no snapshot' "$work/out"
done_testing
