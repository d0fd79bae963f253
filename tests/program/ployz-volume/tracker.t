#!/bin/sh
# test: gate, 25 s
[ -e /sys/module/9p ] && [ -e /dev/vda3 ] || { echo "1..0 # SKIP debugging"; exit 0; }
# The tracker proves itself, or is not used: each fault is planted, and the next copies are still right.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh
. tests/lib/tracked-disk.sh

change() { # change BLOCK
	dd if=/dev/urandom of="$from/table" bs=8K count=1 seek="$1" conv=notrunc,fsync status=none
}

set_tracing() { # set_tracing FILE VALUE
	for instance in $instances; do
		[ "$(cat "$instance/events/block/block_rq_complete/enable")" = 0 ] || echo "$2" >"$instance/$1"
	done
}

read_kb() {
	awk '{ print int($3 / 2) }' "/sys/dev/block/$(stat -c %Hd:%Ld "$from")/stat"
}

uncache() {
	dd if="$from/table" iflag=nocache count=0 status=none
}

# The disk's counter shows every write that passes the block layer, so a missed one must go around it.
change_unseen() { # change_unseen BLOCK
	sync -f "$from"
	address=$(filefrag -e -b8192 "$from/table" | awk -v block="$1" '$1 ~ /^[0-9]+:/ && $2 + 0 <= block { at = $4 + block - $2 } END { print at }')
	dd if=/dev/urandom of="$disk/image" bs=8K count=1 seek="$address" conv=notrunc status=none
	uncache
}

audit() {
	run job audit "$from" '"listing":"sent1","name":"sent2"'
}

disk_new ext4
dd if=/dev/urandom of="$from/table" bs=1M count=40 conv=fsync status=none
tracker_start
like "$(job track "$from")" '"done"' 'a second tracker of a disk ends at once'
is "$(grep CapEff "/proc/$tracker_pid/status" | cut -f 2) $(ls "/proc/$tracker_pid/root/main/volume")" '0000000000000000 ' \
	'the tracker has no capability, and does not see the volume'
instants 2
like "$out" 'freezes=2 .*wrong=0$' 'two new copies are right'

change 7
uncache
before=$(read_kb)
run "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"send\",\"path\":\"$from\",\"listing\":\"sent1\",\"tracked\":true}" \
	"$sender" "{\"kind\":\"receive\",\"path\":\"$copies/1\",\"listing\":\"got1\"}"
ok 'a pass reads only the changed block' test $(($(read_kb) - before)) -le 64
is "$(fincore -bno RES "$from/table" | xargs)" 0 'and leaves it out of the cache'
instants 2
like "$out" 'freezes=2 lapsed=0 trusted=2 .*wrong=0$' 'the other copy gets it too'

# reads_in_full FAULT REASON: the copies have the change, and the tracker is trusted again afterwards.
reads_in_full() {
	instants 2
	like "$out" 'freezes=2 .*wrong=0$' "after $1, the copies are right"
	[ -z "$2" ] || like "$(cat "$work/sender.log")" "in full: $2" 'and the log has the reason'
	change 8
	instants 2
	like "$out" 'freezes=2 lapsed=0 trusted=2 .*wrong=0$' 'and the next passes read only changes'
}

set_tracing tracing_on 0
change 100
set_tracing tracing_on 1
reads_in_full 'a write that only the disk has counted' 'the disk has counted more'

kill -STOP "$tracker_pid"
# shellcheck disable=SC2046,SC2086 # lists of paths
until grep -q '^overrun: [1-9]' $(printf '%s/per_cpu/cpu*/stats\n' $instances); do
	dd if=/dev/urandom of="$from/table" bs=512 count=20000 seek=20000 oflag=direct conv=notrunc status=none ||
		bail 'cannot write the table'
done
kill -CONT "$tracker_pid"
reads_in_full 'an overflow' 'the buffer of the trace has overflowed'

old_instances=$instances
kill -KILL "$tracker_pid"
within 30 grep -q failed "$work/tracker.out"
change 300
tracker_start
reads_in_full 'a restart' ''
# shellcheck disable=SC2086 # a list of paths
is "$(ls -d $old_instances 2>/dev/null)" '' 'the instances of the killed tracker are gone'

change 400
audit
instants 2
like "$out" 'freezes=2 .*missed=0 audited=2 wrong=0$' 'one audit serves both copies, and a tracked change is no miss'

let_age
instants 2
instants 2
change_unseen 2500
instants 2
like "$out" 'wrong in freeze 1: ./table: a block' 'a write that goes around the disk is missed'
"$BUILD/tool/volume-job" "$sender" "{\"kind\":\"audit\",\"path\":\"$from\",\"listing\":\"sent1\",\"name\":\"sent2\"}" >/dev/null
instants 2
like "$out" 'freezes=2 .*missed=2 audited=2 wrong=0$' 'the audit finds it, and the next freeze of each copy confirms and corrects it'

# The audit waits for the lock of the sums after its first part.
head -c 8K /dev/urandom >"$work/block"
uncache
device=$(stat -c %Hd:%Ld "$from")
start "$work/audit.out" "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"audit\",\"path\":\"$from\",\"listing\":\"sent1\"}"
wait "$started"
truncate -s 4032 "$disk/sender-state/sent1.audit"
printf '\0' | dd of="$disk/sender-state/sent1.audit" bs=1 seek=8 conv=notrunc status=none
perl -e 'print pack "Q", 4096' | dd of="$disk/sender-state/sent1.audit" bs=1 seek=16 conv=notrunc status=none
before=$(read_kb)
run job audit "$from" '"listing":"sent1"'
is "$((($(read_kb) - before) >> 10))" 8 'an audit continues where it was interrupted'

swap() { # Prints what the receiver finds before a refresh takes the files of the second copy.
	mkdir -p "$copies/old" "$copies/new/_data"
	mv "$copies/2" "$copies/old/_data"
	job swap "$copies" "\"source\":\"old\",\"name\":\"new\",\"listing\":\"got2\",\"compared\":$(($(date +%s) + 9))000000"
	mv "$copies/new/_data" "$copies/2"
	rm -r "$copies/old" "$copies/new"
}
job audit "$copies/2" '"listing":"got2","standby":"m2"' >/dev/null
like "$(swap)" '"audited":[0-9]' 'the next refresh takes the clean audit of a standby'
# A byte of its first sum stands for a block that the disk has damaged.
list=$(perl -e 'open my $f, "<", $ARGV[0] or die; print sysseek($f, 8 + 120 * 2**24, 3) + 0' "$disk/sender-state/got2.blocks")
dd if=/dev/urandom of="$disk/sender-state/got2.blocks" bs=1 count=64 seek=$((list + 4096)) conv=notrunc status=none
job audit "$copies/2" '"listing":"got2","standby":"m2"' >/dev/null
like "$(swap)" '"suspect":"it has not passed its audit"' 'and compares all files after any other'

tracking() {
	timeout 60 "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"$1\",\"path\":\"$from\"}" | sed -n 's/.*"tracking":"\([a-z-]*\)".*/\1/p'
}
is "$(tracking measure)" on 'a measurement reports that the volume can be tracked'
disk_new ext4 data=journal
is "$(tracking measure) $(tracking track)" 'journal journal' 'data=journal is not'
disk_new ext4
echo 0 >"/sys/dev/block/$(stat -c %Hd:%Ld "$from")/queue/iostats"
is "$(tracking measure) $(tracking track) $(tracking measure)" 'on canary canary' 'nor is a disk that has not counted the canary'
echo 1 >"/sys/dev/block/$(stat -c %Hd:%Ld "$from")/queue/iostats"
disk_new xfs
is "$(tracking measure) $(tracking track)" 'file-system file-system' 'nor is XFS'
done_testing
