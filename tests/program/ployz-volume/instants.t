#!/bin/sh
# test: gate, 28 s
# Compares every block of the copy after each freeze, while every kind of writer runs. FREEZES is their number; half of
# them are of a volume with so many files that the freeze examines only the changed inodes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh
. tests/lib/tracked-disk.sh

HALF=$((${FREEZES:-30} / 2))

is_right() { # is_right NAME
	instants $HALF "${PAUSE_USEC:-4000}"
	like "$out" "^freezes=$HALF .* missed=0 .*wrong=0$" "$1: no wrong block in $HALF freezes"
	ok '  whose passes have trusted the tracker' test "$(echo "$out" | sed -n 's/.*trusted=\([0-9]*\).*/\1/p')" -ge $HALF
	diag "$(echo "$out$err" | tail -n 20)"
	diag "$(cut -d : -f 2- "$work/sender.log" | sort | uniq -c | sort -rn | head -n 5)"
}

disk_new ext4
mkdir "$mounted/old"
(cd "$mounted/old" && seq 0 2499 | xargs touch)
tracker_start
is_right 'few files'
mv "$mounted/old" "$from"
is_right 'many files'
done_testing
