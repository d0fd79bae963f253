#!/bin/sh
# test: long, 70 s; needs: clients
# A backup of a volume whose disk has no room for a copy refreshes the standby, and reads that.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

# restic waits before it reads a volume, for as long as $work/hold-restic exists.
wrap_restic() {
	mkdir "$work/wrapped"
	cat >"$work/wrapped/restic" <<-END
	#!/bin/sh
	case " \$* " in *' backup '*)
		while [ -e "$work/hold-restic" ]; do : >"$work/restic-waits" && sleep 0.1; done
	esac
	exec "$(command -v restic)" "\$@"
	END
	chmod 755 "$work/wrapped/restic"
	PATH=$work/wrapped:$PATH
}

has_newer_standby() { # has_newer_standby COPY
	newest=$(listed shop standby | tail -n 1) && [ -n "$newest" ] && [ "$newest" != "$1" ]
}

restores() { # restores LINES
	disk_free m2
	commits offsite restore shop/data --yes --wait 1m
	within 30 answers shop.test /health ready
	has_lines shop.test "$1"
	(cd "$(live_dir shop)" && cksum ballast table) | diff "$work/sums" - >"$work/difference" || wrong "$(cat "$work/difference")"
	disk_leave "$(volumes_dir m2)" 20
}

note_sums() {
	(cd "$(live_dir shop)" && cksum ballast table) >"$work/sums"
}

wrap_restic
disks_make m1
disks_make m2
machines_start 2
gateway=$(address m1):80
large_on shop m2 24
append shop.test one
changes_and_refreshes shop m1 2
succeeds offsite set "$ENGINE_TMPDIR/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
disk_leave "$(volumes_dir m2)" 20

append shop.test two
change_page shop
note_sums
tree_of "$(live_dir shop)" >"$work/tree"
succeeds offsite backup
has_newer_standby "$standby" || wrong 'the standby is not refreshed'
has_tree "$newest" "$work/tree"
[ "$(count_on shop m1) $(count_on shop m2)" = '2 1' ] || wrong "the disks have $(copies shop | xargs)"
case_result 'the backup refreshes the standby, and leaves it' "$work/out"

append shop.test unsaved
change_page shop
chattr +i "$(volumes_dir m1)"
! ctl offsite backup >"$work/out" 2>&1 </dev/null || wrong 'the backup succeeds'
chattr -i "$(volumes_dir m1)"
said 'shop/data'
has_tree "$(listed shop standby)" "$work/tree"
case_result 'it fails if the refresh fails' "$work/out"

restores 'one two'
case_result 'the restore has the data of the first backup' "$work/out"

changes_and_refreshes shop m1 2
append shop.test three
change_page shop
note_sums
succeeds schedule add refresh --cron @yearly -- volume standby shop
touch "$work/hold-restic"
ctl_start "$work/backup.out" offsite backup
within 60 test -e "$work/restic-waits" || wrong 'the upload does not begin'
has_newer_standby "$standby" || wrong 'the standby is not refreshed'
read_copy=$newest
tree_of "$(live_dir shop)" >"$work/tree"
for line in four five six; do
	append shop.test $line
	change_page shop
	succeeds schedule run refresh
done
has_tree "$read_copy" "$work/tree"
rm "$work/hold-restic"
within 90 ctl_ended "$work/backup.out" && [ "$(ctl_code "$work/backup.out")" = 0 ] || wrong 'the backup fails'
changes_and_refreshes shop m1 1
within 30 has_count shop m1 2 || wrong "the disks have $(copies shop | xargs)"
restores 'one two three'
case_result 'scheduled refreshes go on during the upload, and leave its standby alone' "$work/backup.out" "$work/out"
done_testing
