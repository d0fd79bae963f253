#!/bin/sh
# test: gate, 20 s
# Tests what a tracked pass reads, the audit, and the files that a pass does not find where it has listed them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh
. tests/lib/tracked-disk.sh

# plant LISTING BLOCK: gives a block of the first file another sum, as if a write to it had been missed.
plant() {
	printf wrong | dd of="$disk/sender-state/$1.blocks" bs=1 seek=$((8 + (120 << 24) + $2 * 24 + 8)) conv=notrunc status=none
}

disk_new ext4
change 0 table 5120
tracker_start
like "$(job track "$from")" '"done"' 'a second tracker of a disk ends at once'
instants 2
like "$out" 'freezes=2 .*wrong=0$' 'two new copies are right'
sums_bytes=$(stat -c %s "$disk/sender-state/sent1.blocks" "$disk/sender-state/got1.blocks")

change 7
uncache
before=$(read_kb)
run round
ok 'a pass reads only the changed block' test $(($(read_kb) - before)) -le 64
is "$(fincore -bno RES "$from/table" | xargs)" 0 'and leaves it out of the cache'
instants 2
like "$out" 'freezes=2 lapsed=0 trusted=2 .*wrong=0$' 'the other copy gets it too'
is "$(stat -c %s "$disk/sender-state/sent1.blocks" "$disk/sender-state/got1.blocks")" "$sums_bytes" 'the sums are updated in place'

change 400
uncache
dd if="$from/table" of=/dev/null bs=8K count=20 status=none
within 30 grep -q '^ *0  *0$' "/sys/dev/block/$(stat -c %Hd:%Ld "$from")/inflight"
cached=$(fincore -bno RES "$from/table")
audit
is "$(fincore -bno RES "$from/table")" "$cached" 'a full reading leaves the cache as it was, also where a service has read ahead'
instants 2
like "$out" 'freezes=2 .*missed=0 audited=2 wrong=0$' 'one audit serves both copies, and a tracked change is no miss'

let_age
instants 2
instants 2
plant sent1 3000
audit
run round
unlike "$out" 'missed|audited' 'a pass without a freeze does not judge an audit'
instants 2
like "$out" 'freezes=2 .*missed=1 audited=2 wrong=0$' 'a freeze confirms a block that differs without a write'

# The state of an audit has its start, whether it has finished, and the next block.
job audit "$from" '"listing":"sent1"' >/dev/null
perl -e 'print pack "QQ", 0, 4096' | dd of="$disk/sender-state/sent1.audit" bs=1 seek=8 conv=notrunc status=none
uncache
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
plant got2 100
job audit "$copies/2" '"listing":"got2","standby":"m2"' >/dev/null
like "$(swap)" '"suspect":"it has not passed its audit"' 'and compares all files after any other'

# The round reads the two files only after a slow one, and their directories have other names by then.
disk_new ext4
mkdir "$from/linked" "$from/other" "$from/returns"
change 0 first 256
change 0 linked/file 128
change 0 returns/file 128
ln "$from/linked/file" "$from/other/file"
tracker_start
run round
change 0 first 256
change 5 linked/file
change 5 returns/file
let_age
start "$work/round.out" round 1000000
within 30 grep -q '^1 .*"done_bytes":[0-9]\{6\}' "$work/round.out"
mv "$from/linked" "$from/z1"
mv "$from/returns" "$from/z2"
wait "$started"
mv "$from/z2" "$from/returns"
touch "$from/returns/pid"
run round
change 50 returns/file
instants 1
like "$out" 'freezes=1 .*wrong=0$' 'a file that a pass has not found is read by the next one'
done_testing
