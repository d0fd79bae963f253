#!/bin/sh
# test: long, 150 s; needs: clients offsite
# `branch --at`, `volume restore --at` and `rollback --with-data` open the states that earlier standbys had.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

states() { # states NAMESPACE [FILTER]: prints the times of its states.
	ctl --json volume show "$1/data" 2>/dev/null </dev/null | jq -r ".states[] | select(${2:-true}) | .at"
}

is_past() { # is_past TIME: its second has ended.
	[ "$(date +%s)" -gt "$(date -d "$1" +%s)" ]
}

# mark NAMESPACE NAME: refreshes the standby, and remembers its time and its tree under that name.
mark() {
	refreshes "$1" m2
	states "$1" | tail -n 1 >"$work/$2.time"
	cp "$spaces/$1/tree" "$work/$2.tree"
	within 30 is_past "$(at "$2")"
}

at() { # at NAME
	cat "$work/$1.time"
}

# opens NAMESPACE NAME: a branch of that time has that tree.
opens() {
	[ -d "$spaces/copy" ] || watch_add copy
	succeeds branch "$1" copy --at "$(at "$2")" --host "$1.test=copy.test" --yes
	cp "$work/out" "$work/opened"
	runs_on_tree copy "$work/$2.tree"
	succeeds ns rm copy --volumes --yes
	cp "$work/opened" "$work/out"
}

undo_files() { # undo_files NAMESPACE
	find "$lab/m2/state/volume/undo.$1.data" -type f 2>/dev/null | sort -V
}

has_no_states() { # has_no_states NAMESPACE
	[ -z "$(undo_files "$1")" ] && [ ! -e "$lab/m2/state/agentd/timeline.$1.data" ]
}

machines_start 2
gateway=$(address m1):80
large_on shop m1 20
journal_on blog m1
append shop.test one
mark shop first
append shop.test two
change_page shop
mark shop second
rm "$(live_dir shop)/table"
append shop.test three
mark shop third
append shop.test four
opens shop second
said "volume data gets its data of $(date -d "$(at second)" '+%F %T %Z'), when revision 2 ran"
opens shop first
has_lines shop.test 'one two three four'
[ -z "$(listed shop snapshot)" ] || wrong "the rebuilt state stays: $(listed shop snapshot)"
case_result 'a branch has the data of an earlier time, and the source keeps its own' "$work/out"

TZ=Asia/Tokyo succeeds branch shop copy --at "$(TZ=Asia/Tokyo date -d "$(at second)" '+%F %T')" --dry-run
said "its data of $(TZ=Asia/Tokyo date -d "$(at second)" '+%F %T') JST"
is_refused 2 'is in the future' branch shop copy --at 2999-01-01 --yes
is_refused 2 'not a duration or a time' volume restore shop --at noon --yes
is_refused 1 'has no state of 2020-01-01' volume restore shop/data --at 2020-01-01 --yes
said 'its oldest is of'
is_refused 2 'loses the writes of the last' volume restore shop --at "$(at first)"
case_result 'the time is local, and a wrong one changes nothing' "$work/out"

succeeds volume restore shop --at "$(at first)" --yes
runs_on_tree shop "$work/first.tree"
succeeds volume restore shop/data --at "$(at third)" --yes
said 'has writes that a restore or a failover has discarded'
runs_on_tree shop "$work/third.tree"
grep -qsx four "$(volumes_dir m1)"/*shop*/_data/journal || wrong 'the replaced data is deleted'
within 60 is_healthy || wrong "doctor: $(cat "$work/out")"
case_result 'a restore to the wrong time can be corrected' "$work/out"

mark blog small
append blog.test two
turn_off m2
turn_on m2
turn_off m1
turn_on m1
within 90 answers shop.test /health ready || wrong 'shop does not serve'
within 90 answers blog.test /health ready || wrong 'blog does not serve'
append shop.test five
mark shop restarted
mark blog larger
opens shop second
opens blog small
case_result 'the states outlast a restart of both machines, also those of a small volume' "$work/out"

sed -i 's|^    restart:.*|&\n    env: {VERSION: "2"}\n    pre_deploy: {command: [/bin/sh, -c, "echo migrated >/data/journal"]}|' "$work/blog.yaml"
journal_deploy blog <"$work/blog.yaml"
has_lines blog.test migrated
mark blog migrated
[ "$(states blog .precedes_migration)" = "$(at larger)" ] || wrong "the state before the migration is not marked"
succeeds branch blog copy --at "$(at larger)" --host blog.test=copy.test --yes
has_lines copy.test 'one two'
ctl --json ns show copy | jq -e '.. | .lineage? | select(.) | .revision == 2' >/dev/null || wrong 'the branch has a later revision'
succeeds ns rm copy --volumes --yes
succeeds rollback blog --with-data --yes
said "returns to its data of $(date -d "$(at larger)" '+%F %T %Z') and loses the writes"
has_lines blog.test 'one two'
case_result 'a rollback with data needs no snapshot' "$work/out"

migration() { # migration VERSION SCRIPT
	sed -i "s|VERSION: .*|VERSION: \"$1\"}|; s|-c, .*|-c, \"$2\"]}|" "$work/blog.yaml"
}

append blog.test three
mark blog clean
migration 3 'echo half >/data/journal; false'
exits_with 6 deploy -f "$work/blog.yaml" --yes
mark blog broken
succeeds rollback blog --to "$(ctl --json ns show blog | jq .revision)" --with-data --yes
has_lines blog.test 'one two three'
for version in 4 5; do
	migration $version "grep -q v$version /data/journal \\|\\| echo ' v$version' >>/data/journal"
	succeeds deploy -f "$work/blog.yaml" --yes
done
succeeds rollback blog --with-data --yes
has_lines blog.test 'one two three v4'
case_result 'it undoes a failed migration, and repeats one that no state has' "$work/out"

exits_with 2 volume rm shop/data standby
said 'its earlier states since'
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds offsite backup
append blog.test later
within 30 is_past "$(date +%FT%T)"
backup_time=$(date '+%F %T %Z')
succeeds volume rm blog/data standby --yes
succeeds branch blog copy --at "$backup_time" --host blog.test=copy.test --yes
said 'is in an off-site backup, of'
has_lines copy.test 'one two three v4'
succeeds ns rm copy --volumes --yes
mark blog again
case_result 'a removal names the states, and a backup then has the newest one' "$work/out"

damaged=$(undo_files shop | sed -n 2p)
truncate -s -1 "$damaged"
exits_with 6 branch shop copy --at "$(at first)" --yes
said 'is damaged or missing'
within 30 reports states-lost || wrong "doctor: $(cat "$work/out")"
[ "$(states shop | head -n 1)" = "$(at third)" ] || wrong "the states are $(states shop | xargs)"
opens shop third
case_result 'a damaged undo file ends the states there, and that is reported' "$work/out"

mark shop full
for size in 14 11 8; do
	truncate -s "${size}M" "$(live_dir shop)/ballast"
	mark shop shrunk
done
within 30 reports volume-emptied || wrong "doctor: $(cat "$work/out")"
# shellcheck disable=SC2046 # the words of the command
succeeds $(grep -o 'ployzctl volume restore shop/data --at [^`]*' "$work/out" | head -n 1 | cut -d ' ' -f 2-) --yes
runs_on_tree shop "$work/full.tree"
! reports volume-emptied || wrong 'the problem stays after the restore'
case_result 'a volume that is emptied in small steps is reported, with the command that brings it back' "$work/out"

succeeds volume rm blog/data standby --yes
succeeds ns rm shop --volumes --yes
within 30 has_no_states blog || wrong "blog keeps $(undo_files blog)"
within 30 test -z "$(undo_files shop)" || wrong "shop keeps $(undo_files shop)"
case_result 'the states are deleted with their standby' "$work/out"
done_testing
