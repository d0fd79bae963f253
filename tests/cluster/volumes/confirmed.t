#!/bin/sh
# test: long, 53 s; needs: clients
# Changes the cluster between the question of a verb and its answer. The verb then deletes or moves nothing that it has
# not shown.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# asks ARGUMENT…: runs ployzctl on a terminal, until it waits for the answer.
asks() {
	mkfifo "$work/keys"
	: >"$work/asked"
	script -qec "ployzctl --dir $cluster_dir $*" /dev/null <"$work/keys" >"$work/asked" 2>&1 &
	asker=$!
	end_later "$asker"
	exec 7>"$work/keys"
	within 60 grep -q 'y/N' "$work/asked" || bail "$* does not ask: $(cat "$work/asked")"
}

agrees() { # answers with yes, and sets $code.
	echo y >&7
	wait "$asker"
	code=$?
	exec 7>&-
	rm "$work/keys"
	tr -d '\r' <"$work/asked" >"$work/out"
}

changes_nothing() { # changes_nothing REGEX: the verb refuses the answer yes.
	before=$(copies shop | xargs)
	agrees
	[ "$code" -ne 0 ] || wrong 'the exit code is 0'
	said "$1"
	[ "$(copies shop | xargs)" = "$before" ] || wrong "of $before, $(copies shop | xargs) are left"
}

deploys_on() { # deploys_on MACHINE: the placement then allows every machine.
	for machines in "$1" 'm1, m2, m3'; do
		journal_manifest shop "$machines" >"$work/shop.yaml"
		journal_deploy shop <"$work/shop.yaml"
	done
}

is_replaced() { # is_replaced MACHINE
	ctl volume ls shop 2>&1 | grep -q "^shop/data  *$1  *replaced"
}

moves() { # moves FROM TO
	succeeds migrate shop/db --to "$2" --yes
	within 30 is_replaced "$1" || wrong "$1 has no replaced copy"
}

machines_start 3
gateway=$(address m1):80
deploys_on m2
append shop.test one

succeeds volume snapshot shop --name a
asks volume rm shop/data a
succeeds volume rm shop/data a --yes
succeeds volume snapshot shop --name a
changes_nothing 'snapshot a .* has changed since the question'
asks volume rm shop/data a
ctl restart shop/db >"$work/restart.out" 2>&1 </dev/null || wrong "$(cat "$work/restart.out")"
agrees
[ "$code" -eq 0 ] && has_copies shop m2/ployz.shop.data || wrong "after a deploy, the snapshot is not deleted"
case_result 'a new snapshot under the same name stays, and a deploy is no obstacle' "$work/out"

succeeds volume standby shop/data --on m3
asks volume rm shop/data standby
succeeds volume standby shop/data --on m3
changes_nothing 'has changed since the question'
ctl --json volume ls shop | grep -q '"guarded":true' || wrong 'the volume has a standby, and is not guarded'
case_result 'a refreshed standby stays, and its volume is still guarded' "$work/out"

asks ns rm shop --volumes
succeeds volume snapshot shop --name b
changes_nothing 'snapshot b .* was not in the question'
has_lines shop.test one
case_result 'a namespace with a new snapshot is not removed' "$work/out"

# The copy on m2 has the same name and state as the one that was shown.
moves m2 m1
asks volume rm shop/data --on m2 --generation 1
succeeds ns rm shop --volumes --yes
deploys_on m2
append shop.test two
moves m2 m1
changes_nothing 'has changed since the question'
case_result 'the old copy of a namespace that was created again stays' "$work/out"

succeeds volume snapshot shop --name c
asks machine drain m1 --all
ctl volume restore shop/data c --yes >"$work/restore.out" 2>&1 </dev/null || wrong "$(cat "$work/restore.out")"
changes_nothing 'cannot move volume shop/data: it has got other data'
succeeds machine activate m1
case_result 'a drain does not move other data than it has shown' "$work/out"

asks machine rm m3 --force
succeeds volume standby shop/data --on m3
changes_nothing 'it has got the standby of volume shop/data'
asks machine rm m3 --force
moves m1 m3
changes_nothing 'it has got volume shop/data'
has_lines shop.test two
case_result 'a machine that has got a standby or a volume is not removed' "$work/out"

asks volume prune shop
fault kill m3 >"$work/fault.out"
changes_nothing 'or its volume has changed since the question'
case_result 'old copies are not pruned once they may be the last ones' "$work/out"
done_testing
