#!/bin/sh
# test: long, 43 s; needs: clients
# A copy with one wrong byte is neither committed nor kept, and `volume show` states which copies are verified.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# Changes the first byte of `balance` in each new copy, and keeps the size and the mtime.
damage() {
	for copy in $(copies shop | grep -vxF -f "$work/before") $(copies staging); do
		file=$(data_dir "$copy")/balance
		touch -r "$file" "$work/time"
		printf 9 | dd of="$file" conv=notrunc status=none || wrong "cannot change $file"
		touch -r "$work/time" "$file"
	done
}

# is_caught CODE: the command has failed, and nothing of its copy stays.
is_caught() {
	[ "$1" -ne 0 ] || wrong 'the command succeeds'
	said 'differs from the original on machine m1 in the contents of ./balance.*(; | next )'
	judge_serves shop 30
	within 60 has_copies shop "$(cat "$work/before")" && within 60 has_copies staging '' ||
		wrong "the copies are $(copies shop | xargs) $(copies staging | xargs)"
	shows shop.test /file/data/balance 1024
}

# damaged NAMESPACE.PHASE ARGUMENT…: damages the copy while the command waits before that phase.
damaged() {
	failpoint=$1
	shift
	copies shop >"$work/before"
	touch "$PLOYZ_FAILPOINT/$failpoint"
	ctl "$@" >"$work/out" 2>&1 </dev/null &
	command=$!
	within 60 held "${failpoint#*.}" "$work/out" || wrong 'the command does not wait'
	damage
	rm "$PLOYZ_FAILPOINT/$failpoint"
	wait "$command"
	is_caught $?
	case_result "a byte of the copy changes before ${failpoint#*.}: $* fails" "$work/out"
}

is_old() { # is_old FILE: the helper no longer sends it again merely because it has just changed.
	[ $(($(date +%s) - $(stat -c %Z "$1"))) -gt 3 ]
}

machines_start 2
gateway=$(address m1):80
for machines in m1 'm1, m2'; do
	journal_manifest shop "$machines" | journal_deploy shop
done
writer_start shop
echo 1024 >"$(data_dir "$(live shop)")/balance"
within 10 is_old "$(data_dir "$(live shop)")/balance"

damaged shop.seal migrate shop/db --to m2 --yes
damaged shop.digest migrate shop/db --to m2 --yes
damaged shop.freeze volume snapshot shop --name night
damaged shop.freeze volume standby shop --on m2
damaged staging.freeze branch shop staging --to m2 --yes

succeeds volume snapshot shop --name night
succeeds volume standby shop --on m2
damaged shop.freeze volume standby shop --on m2
damaged shop.verify volume restore shop/data night --yes

# The sandbox binds /usr without the mounts below it, so wrong-rsync finds the real program.
inside m2 mount --bind "$BUILD/tool/wrong-rsync" /usr/bin/rsync || bail 'cannot replace rsync'
copies shop >"$work/before"
ctl migrate shop/db --to m2 --yes >"$work/out" 2>&1 </dev/null
is_caught $?
inside m2 umount /usr/bin/rsync
case_result 'rsync writes a wrong byte: the migration fails' "$work/out"

succeeds volume restore shop/data night --yes
succeeds migrate shop/db --to m2 --yes
succeeds volume show shop/data
said 'snapshot night on m1: contents verified'
said 'standby on m2: contents verified'
[ "$(grep -c '^  contents verified, digest [0-9a-f]\{64\}$' "$work/out")" -eq 2 ] || wrong 'a move has no digest of its contents'
case_result 'volume show states that the copies are verified' "$work/out"
done_testing
