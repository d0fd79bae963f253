#!/bin/sh
# test: long, 80 s; needs: clients
# A refresh continues from the superseded standby. It reads and writes little, and its result equals the volume.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

STILL_MB=32 # never change

# Any write changes a ctime.
stamps_of() { # stamps_of COPY
	find "$(data_dir "$1")" -printf '%p %i %C@\n' | sort
}

# refresh_holds PHASE COMMAND…: runs the command while a refresh waits before that phase.
refresh_holds() {
	touch "$PLOYZ_FAILPOINT/shop.$1"
	ctl_start "$work/held.out" volume standby shop
	within 60 held "$1" "$work/held.out" || wrong "the refresh does not reach $1"
	shift
	"$@"
	rm "$PLOYZ_FAILPOINT"/shop.*
	within 60 ctl_ended "$work/held.out" && [ "$(ctl_code "$work/held.out")" = 0 ] || wrong "$(cat "$work/held.out")"
}

# costs SOURCE_READ READ WRITTEN: a refresh after the change of one page stays below these megabytes.
costs() {
	change_page shop
	uncache "$(volumes_dir m2)"
	uncache "$(volumes_dir m3)"
	set -- "$@" "$(disk_mb m2 read)" "$(disk_mb m3 read)" "$(disk_mb m3 written)"
	succeeds volume standby shop --wait 1m
	set -- "$1" "$2" "$3" $(($(disk_mb m2 read) - $4)) $(($(disk_mb m3 read) - $5)) $(($(disk_mb m3 written) - $6))
	diag "m2 has read $4 MB; m3 has read $5 MB, and written $6 MB"
	[ "$4" -lt "$1" ] && [ "$5" -lt "$2" ] && [ "$6" -lt "$3" ] || wrong "the limits are $1, $2 and $3 MB"
	tree_of "$data" >"$work/tree"
	has_tree "$(listed shop standby)" "$work/tree"
}

is_cheap() {
	costs $((STILL_MB / 2)) $((STILL_MB / 2)) 3
}

writes_little() {
	costs $((STILL_MB * 4)) $((STILL_MB * 4)) 3
}

# stores LETTER: writes it through the mapping.
stores() {
	echo "$1" >&3
	within 30 grep -q "^$1" "$data/mapped" || wrong "the mapped file lacks $1"
	await_old shop
}

is_untouched() {
	stamps_of "$standby" | diff "$work/stamps" - >"$work/difference" || wrong "the standby is written to: $(cat "$work/difference")"
}

# rot FILE: changes its first block on the disk of m3, as a fault of the disk would.
rot() {
	uncache "$1"
	block=$(filefrag -e -b4096 "$1" | awk '$1 == "0:" { sub(/\.\..*/, "", $4); print $4 }')
	dd if=/dev/urandom of="/run/disks/$(echo "$lab/m3/engine" | tr / -)" bs=4096 seek="$block" count=1 conv=notrunc status=none
	! cmp -s "$1" "$data/${1##*/}" || wrong "cannot damage $1"
}

restart_agentd() { # restart_agentd MACHINE
	old_pid=$(cat "$lab/$1/run/agentd.pid")
	kill_program "$1" agentd
	within 60 has_new_agentd "$1" || wrong "agentd does not return on $1"
}

has_new_agentd() {
	[ "$(cat "$lab/$1/run/agentd.pid")" != "$old_pid" ] && ctl volume ls shop
}

disks_make m2
disks_make m3
machines_start 3
gateway=$(address m1):80
large_on shop m2 1
append shop.test one
data=$(live_dir shop)
mkdir -p "$data/a/deep" "$data/b" "$data/still"
# The estimate of the pause reads from the largest new file, which must therefore be the table.
head -c "${STILL_MB}M" /dev/urandom | split -b 2M - "$data/still/"
for name in a/one a/two a/deep/three b/four b/five mapped; do
	head -c 20000 /dev/urandom >"$data/$name"
done
await_old shop

changes_and_refreshes shop m3 2
is_cheap
is_cheap
case_result 'from the third refresh on, only the changed file is read, and only its changes are written' "$work/out"

[ "$(listed shop partial | wc -l) $(listed shop standby | wc -l) $(count_on shop m3)" = '1 1 2' ] || wrong "$(copies shop)"
succeeds volume ls shop
said 'partial copy .* on machine m3 is its previous standby'
within 30 is_healthy || wrong 'the partial copy is a problem'
standby=$(listed shop standby)
stamps_of "$standby" >"$work/stamps"
change_page shop
refresh_holds trim is_untouched
case_result 'the superseded standby is listed as a partial copy, and the current one is not written to' "$work/out"

# Each of the two copies sees the changes of two steps at once.
while read -r change; do
	(cd "$data" && eval "$change") || wrong "cannot run $change"
	refreshes shop m3
done <<'END'
mv a/one b/one && ln b/four a/link && chmod 4711 b/five && ln -s one b/symbolic
mv a/two swap && mv b/one a/two && mv swap b/one && echo more >>a/link && chown 7:8 a/deep
mv a c && rm b/five && mkdir b/five && ln c/link b/five/third && truncate -s 5000 b/one
rm -r c/deep b/four && echo file >c/deep && ln -sfn five b/symbolic && chmod 700 . b
cp -p c/link new && mv new c/link && ln -f b/one c/two && mv c a && truncate -s 1M b/one
:
END
case_result 'the standby equals the volume after renames, deletions, links and changes of modes'

# The second write meets a page that is already writable, and so leaves the ctime alone.
mkfifo "$work/letters"
volume-tree map "$data/mapped" <"$work/letters" &
end_later $!
exec 3>"$work/letters"
refresh_holds freeze stores A
stores B
changes_and_refreshes shop m3 3
exec 3>&-
case_result 'both copies get the writes through a mapping that is never synced'

while read -r change; do
	(cd "$(data_dir "$(listed shop partial)")" && eval "$change") || wrong "cannot run $change"
	refreshes shop m3
done <<'END'
touch -r ballast "$work/time" && echo damage | dd of=ballast conv=notrunc status=none && touch -r "$work/time" ballast
rm a/link
echo stray >stray
chmod 777 b/one
END
case_result 'a partial copy that was changed is repaired'

changes_and_refreshes shop m3 2
is_cheap
rot "$(data_dir "$(listed shop partial)")/ballast"
restart_agentd m3
writes_little
changes_and_refreshes shop m3 1
is_cheap
case_result "after a restart of the standby's agentd, a refresh repairs silent damage, and writes little" "$work/out"

rot "$(data_dir "$(listed shop partial)")/ballast"
restart_agentd m2
writes_little
changes_and_refreshes shop m3 1
is_cheap
case_result "so it does after a restart of the volume's agentd" "$work/out"

append shop.test two
change_page shop
rot "$(data_dir "$(listed shop partial)")/ballast"
tree_of "$data" >"$work/tree"
succeeds migrate shop/db --to m3 --yes
runs_on_tree shop "$work/tree"
has_lines shop.test 'one two'
case_result "a migration to the standby's machine takes nothing of the partial copy on trust" "$work/out"

changes_and_refreshes shop m2 2
append shop.test three
changes_and_refreshes shop m2 1
append shop.test lost
power_cut m3
within 90 is_unlisted m3 || bail 'm3 is not missed'
commits migrate shop/db --from-standby --yes
runs_on_tree shop "$spaces/shop/tree"
has_lines shop.test 'one two three'
case_result 'a failover continues on the last refresh' "$work/out"
done_testing
