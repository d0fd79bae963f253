#!/bin/sh
# test: long, 120 s; needs: clients
# A copy whose freeze could not end in time is refused before the freeze, and each printed step ends that.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
[ -d /sys/fs/cgroup/blkio ] || grep -qsw io /sys/fs/cgroup/cgroup.subtree_control || skip_all 'this kernel limits no disks'
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

RATE=$((2 << 20)) # a pass over the table takes 2 s

# Limits the rate at which the helper of m1 reads the volumes.
slow_down() {
	device=$(stat -c %Hr:%Lr "$(disk_of m1)")
	if [ -d /sys/fs/cgroup/blkio ]; then
		group=/sys/fs/cgroup/blkio/ployz-${work##*/} file=blkio.throttle.read_bps_device limit="$device $RATE"
	else
		group=/sys/fs/cgroup/ployz-${work##*/} file=io.max limit="$device rbps=$RATE"
	fi
	mkdir "$group" && echo "$limit" >"$group/$file" || bail "cannot limit the disk in $group"
	at_end leave_group
	pgrep -f "ployz-volume --listen $lab/m1/" | xargs -n 1 echo >"$group/cgroup.procs" || bail 'cannot limit the helper'
}

leave_group() {
	xargs -r -n 1 echo <"$group/cgroup.procs" >"${group%/*}/cgroup.procs"
	rmdir "$group"
}

start_writer() {
	loop='while busybox dd if=/dev/urandom of=/data/table bs=4k count=1 conv=notrunc,fsync 2>/dev/null; do busybox usleep 300000; done'
	chmod 666 "$(live_dir shop)/table"
	sed -i "s|\[/bin/testsvc\]|[sh, -c, \"$loop \& exec testsvc\"]|" "$work/shop.yaml"
	journal_deploy shop <"$work/shop.yaml"
	within 30 answers shop.test /health ready
}

# The file behaves like one that is larger than the memory.
keep_uncached() {
	while sleep 0.3; do
		dd if="$1" iflag=nocache count=0 status=none
	done
}

freezes() {
	engine_api GET /events -G -d "since=$began" -d "until=$(date +%s.%N)" --data-urlencode 'filters={"event":["pause"]}' | wc -l
}

# is_too_long ARGUMENT…: the command is refused with its estimate and the ways out, and has frozen nothing.
is_too_long() {
	began=$(date +%s.%N)
	! ctl "$@" >"$work/out" 2>&1 </dev/null || wrong "$* succeeds"
	said 'would be frozen for about [0-9.]+ ?s, and the limit is 1.0 s.*`max_pause: 1m`.*btrfs.*XFS.*dump.*`--max-pause 1m`'
	[ "$(freezes)" -eq 0 ] || wrong "$* freezes the service"
}

is_frozen_by() { # is_frozen_by ARGUMENT…
	began=$(date +%s.%N)
	succeeds "$@"
	[ "$(freezes)" -eq 1 ] || wrong "$* freezes the service $(freezes) times"
	diag "$*: $(grep -o 'frozen for .*' "$work/out")"
}

# follows_doctor: runs the command of the problem, with the option that it names.
follows_doctor() {
	step=$(tr -s '\n ' ' ' <"$work/out" | sed -n 's/.*run `ployzctl \([^`]*\)` with `\(--max-pause [^`]*\)`.*/\1 \2/p')
	# shellcheck disable=SC2086 # the words of the printed command
	is_frozen_by ${step:?doctor prints no command}
	within 30 is_healthy || wrong "the problem stays after $step"
}

disks_make m1
machines_start 2
untrack m1
gateway=$(address m1):80
DOCKER_HOST=unix://$lab/m1/run/docker.sock
large_on shop m1 1 'max_pause: 1s'
succeeds offsite set "$ENGINE_TMPDIR/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds offsite backup
table=$(live_dir shop)/table
start_writer
slow_down
uncache "${table%/*}"
keep_uncached "$table" &
end_later $!

is_too_long volume snapshot shop --name night
is_too_long branch shop staging --host shop.test=staging.test --to m2 --yes
within 30 is_healthy || wrong "$(cat "$work/out")"
is_frozen_by volume snapshot shop --name night --max-pause 1m
is_frozen_by branch shop staging --host shop.test=staging.test --to m2 --yes --max-pause 1m
succeeds ns rm staging --volumes --yes
case_result 'a snapshot and a branch are refused without a freeze, and --max-pause permits them' "$work/out"

is_too_long volume standby shop --on m2
within 30 reports pause-refused || wrong 'there is no problem'
exits_with 1 doctor
said 'volume shop/data gets no new standby: its writers would be frozen for about [0-9.]+ ?s'
follows_doctor
case_result 'a refused standby is a problem, which the printed command ends' "$work/out"

is_too_long offsite backup
within 30 reports pause-refused || wrong 'there is no problem'
exits_with 1 doctor
said 'volume shop/data gets no new backup'
follows_doctor
case_result 'so is a refused backup' "$work/out"

is_too_long volume standby shop
within 30 reports pause-refused || wrong 'there is no problem'
sed -i 's/max_pause: 1s/max_pause: 1m/' "$work/shop.yaml"
before=$(containers shop)
succeeds deploy -f "$work/shop.yaml"
[ "$(containers shop)" = "$before" ] || wrong 'the key replaces the container'
within 30 is_healthy || wrong "$(cat "$work/out")"
is_frozen_by volume standby shop
is_frozen_by offsite backup
within 30 is_healthy || wrong 'a problem is left'
case_result 'the printed key ends the problem, and permits both' "$work/out"
done_testing
