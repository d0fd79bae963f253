#!/bin/sh
# test: long, 140 s
# Tests the volumes of `run` on Docker and Podman: a database, a snapshot, a restore, a move and a schedule.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

cat >"$work/data.yaml" <<END
namespace: data
volumes: {files: {}, rows: {}}
services:
  web: {image: "ployz-hello:1", stop_grace: 0s, ready: {running: 100ms}, mounts: [{volume: files, target: /data}]}
  db: {image: "ployz-hello:1", stop_grace: 0s, ready: {running: 100ms}, command: [sleep, "9000"], placement: {machines: [m2]},
       mounts: [{volume: rows, target: /var/lib/postgresql}]}
END
use docker
must ployzctl deploy -f "$work/data.yaml"

run ployzctl run data/db -- sh -c 'echo row >/var/lib/postgresql/file'
like "$err" 'Read-only file system' 'the volume of a running database is read-only'
like "$err" 'add --write-volumes' 'which a failure explains'
must ployzctl run --write-volumes data/db -- sh -c 'echo row >/var/lib/postgresql/file'
is "$(ployzctl run data/db -- cat /var/lib/postgresql/file 2>&1)" row 'that option allows writes'

for engine in docker podman; do
	use $engine
	run ployzctl run "$service" -- httpd -p 81
	like "$code $err" "^125 .*second server on volume data-$machine" "the image's program is refused"
	run ployzctl run --with-entrypoint "$service" -- true
	like "$code $err" '^125 .*second server.*add --no-volumes' 'so is the entry point'
	must ployzctl run "$service" -- sh -c 'echo kept >/data/file'
	is "$(ployzctl run --with-entrypoint --no-volumes "$service" -- sh -c 'cat /data/file 2>&- || echo none' 2>&1)" none 'except without the volume'
done

# counting: starts a command that prints each number after it has written it.
counting() {
	start "$work/count.log" ployzctl run data/web -- sh -c 'i=0; while i=$((i + 1)); do echo $i >>/data/log && echo $i; sleep 0.05; done'
	within 60 grep -qx 3 "$work/count.log" || bail "the command does not count: $(cat "$work/count.log")"
}
counted() {
	grep -x '[0-9]*' "$work/count.log" | tail -n 1
}
has_counted() {
	[ "$(counted)" -gt "$1" ]
}

for to in m1 m2; do
	run ployzctl migrate data/web --to $to --yes
	counting
	ok "$to: a snapshot is taken beside a command" ployzctl volume snapshot data/files
	ok 'which continues' within 30 has_counted "$(($(counted) + 3))"
	[ $to = m1 ] && next=m2 || next=m1
	ok 'the volume moves' ployzctl migrate data/web --to "$next" --yes
	wait "$started"
	like "$? $(tail -n 1 "$work/count.log")" '^125 .*sealed for a move' 'which ends the command'
	ok 'and loses none of its writes' test "$(ployzctl run data/web -- busybox tail -n 1 /data/log)" -ge "$(counted)"
done

must ployzctl run data/web -- sh -c 'echo saved >/data/log'
must ployzctl volume snapshot data/files --name saved
counting
ok 'a restore beside a command' ployzctl volume restore data/files saved --yes
wait "$started"
is "$? $(ployzctl run data/web -- cat /data/log)" '125 saved' 'ends it too'

must ployzctl schedule add note --cron @yearly -- run data/web -- sh -c 'echo due >/data/note'
must ployzctl schedule run note
is "$(ployzctl exec data/web -- cat /data/note)" due 'a new schedule has the volume'
done_testing
