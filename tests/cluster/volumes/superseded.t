#!/bin/sh
# test: long, 60 s; needs: clients
# A superseded standby goes when it is not wanted or its room is needed, and stays if the volume was emptied.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_wireguard
need_file_systems xfs
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

has_two() {
	changes_and_refreshes shop m2 2
	has_count shop m2 2 >/dev/null || wrong "there is no partial copy: $(copies shop | xargs)"
}

keeps_only_standby() {
	within 30 has_count shop m2 1 || wrong "the partial copy stays: $(copies shop | xargs)"
	has_tree "$standby" "$spaces/shop/tree"
}

# By then, every copy is older than the age that the schedule names.
prunes_on_schedule() {
	within 30 is_unchanged "$(volumes_dir m2)" || wrong 'the copies keep changing'
	succeeds schedule run prune
}

is_held() { # is_held NAMESPACE
	has_tree "$full" "$work/full"
	listed "$1" standby | grep -qxF "$full" || wrong "$full is no standby: $(ctl volume ls "$1" 2>&1)"
}

# No disk counts as nearly full above this, so only a copy can claim the room.
export PLOYZ_DISK_AMPLE=32M
disks_make m2
pool_make xfs "$lab/m1/engine" 1G
machines_start 2
gateway=$(address m1):80
large_on shop m1 60
large_on other m1 60
append shop.test one

has_two
succeeds volume rm shop/data standby --yes
within 30 has_count shop m2 0 || wrong "m2 keeps $(copies shop | xargs)"
case_result 'the partial copy is deleted with its standby' "$work/out"

has_two
succeeds schedule add prune --cron @yearly -- volume prune shop --older-than 1s --yes
prunes_on_schedule
has_count shop m2 2 >/dev/null || wrong 'a scheduled prune deletes it'
succeeds volume prune shop --yes
keeps_only_standby
case_result "an operator's prune deletes it, and a scheduled one does not" "$work/out"

has_two
# A copy needs 131 MiB and the reserve of 32. The superseded standby has 64 MiB, so only both together suffice.
disk_leave "$(volumes_dir m2)" 120
changes_and_refreshes shop m2 1
has_count shop m2 2 >/dev/null || wrong 'its own refresh gives it up'
refreshes other m2
standby=$(listed shop standby)
keeps_only_standby
disk_free m2
case_result 'its own refresh needs no further room, and another copy gets its room' "$spaces/other/refresh.out"

has_two
disk_leave "$(volumes_dir m2)" 20
keeps_only_standby
disk_free m2
case_result 'it is deleted when the disk is nearly full'

has_two
full=$standby
cp "$spaces/shop/tree" "$work/full"
# The rest is large enough for its standbys to take turns.
truncate -s 16M "$(live_dir shop)/ballast"
append shop.test two
refreshes shop m2
cp "$spaces/shop/refresh.out" "$work/out"
said 'has lost more than half of its data.*ployzctl volume restore shop/data standby --generation'
changes_and_refreshes shop m2 3
is_held shop
rm "$(live_dir shop)/ballast"
changes_and_refreshes shop m2 2
prunes_on_schedule
is_held shop
case_result 'an emptied volume keeps its previous standby through refreshes and a scheduled prune' "$work/out"

within 30 reports volume-emptied || wrong 'that is no problem'
exits_with 1 doctor
step=$(tr -s '\n ' ' ' <"$work/out" | grep -o "volume restore shop/data standby --generation ${full##*.}") || wrong 'doctor has no note'
# shellcheck disable=SC2086 # the words of the printed command
succeeds $step --yes
runs_on_tree shop "$work/full"
has_lines shop.test one
changes_and_refreshes shop m2 3
within 30 is_healthy || wrong 'a problem is left'
case_result 'the command that doctor prints restores it, and the refreshes continue' "$work/out"

# An empty directory takes no block on the XFS of m1.
large_on wiped m2 60
refreshes wiped m1
full=$standby
cp "$spaces/wiped/tree" "$work/full"
find "$(live_dir wiped)" -mindepth 1 -delete
refreshes wiped m1
cp "$spaces/wiped/refresh.out" "$work/out"
said 'has lost more than half of its data'
refreshes wiped m1
refreshes wiped m1
is_held wiped
case_result 'a volume without any file keeps its previous standby on XFS' "$work/out"
done_testing
