# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/lib/volume-helper.sh sets $disk and $sender
# A volume on its own disk, its tracker, and two copies that take turns. The disk is a loop device, or in a virtual
# machine GUEST_DISK, which is overwritten. Sourced after tests/lib/volume-helper.sh.

mounted=$disk/mounted from=$disk/mounted/volume copies=$disk/copies tracefs=$work/tracefs

# disk_new TYPE [MOUNT-OPTIONS]: replaces the disk, the copies and the state of the helper.
disk_new() {
	disk_end
	mkdir -p "$mounted" "$copies"
	truncate -s 600M "$disk/image" && "mkfs.$1" -q "${GUEST_DISK:-$disk/image}" &&
		mount -n ${2:+-o "$2"} "${GUEST_DISK:-$disk/image}" "$mounted" ||
		bail "cannot make a disk with $1"
	mkdir "$from"
}

disk_end() {
	tracker_end
	! mountpoint -q "$mounted" || within 30 umount "$mounted" || bail 'the disk stays in use'
	rm -rf "$disk/image" "$copies" "${disk:?}"/sender-state/*
}

# Sets $instances to the directories of its two instances of tracefs.
tracker_start() {
	start "$work/tracker.out" "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"track\",\"path\":\"$from\"}"
	tracker_job=$started
	within 30 grep -q '"stage":"ready"' "$work/tracker.out" || bail "the tracker does not start: $(cat "$work/tracker.out")"
	tracker_pid=$(pgrep -P "$(pgrep -n -P "$helper_pid")")
	# shellcheck disable=SC2034 # for the caller
	instances=$(readlink "/proc/$tracker_pid"/fd/* | sed -n "s,^.*\(/instances/[^/]*\)/trace_pipe$,$tracefs\1,p")
}

tracker_end() {
	[ -z "${tracker_job-}" ] || end_pid "$tracker_job"
	tracker_job=
}

# instants COUNT [PAUSE-USEC]: captures so many instants, and sets $out. See tests/tool/instants.c.
instants() {
	run "$BUILD/tool/instants" "$sender" "$from" "$copies" "$@"
}

change() { # change BLOCK [FILE [COUNT]]
	dd if=/dev/urandom of="$from/${2:-table}" bs=8K count="${3:-1}" seek="$1" conv=notrunc,fsync status=none
}

read_kb() {
	awk '{ print int($3 / 2) }' "/sys/dev/block/$(stat -c %Hd:%Ld "$from")/stat"
}

uncache() {
	dd if="$from/table" iflag=nocache count=0 status=none
}

audit() {
	run job audit "$from" '"listing":"sent1","name":"sent2"'
}

# round [RATE]: makes a pass without a freeze to the first copy.
round() {
	mkdir -p "$copies/1"
	"$BUILD/tool/volume-job" "$sender" \
		"{\"kind\":\"send\",\"path\":\"$from\",\"listing\":\"sent1\",\"tracked\":true,\"rate\":${1:-0}}" \
		"$sender" "{\"kind\":\"receive\",\"path\":\"$copies/1\",\"listing\":\"got1\",\"tracked\":true}"
}

helper_start sender
helper_pid=$started
mkdir "$tracefs"
mount -t tracefs tracefs "$tracefs" || skip_all 'this kernel cannot trace writes'
at_end "umount $tracefs"
at_end disk_end
