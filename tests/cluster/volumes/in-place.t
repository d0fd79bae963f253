#!/bin/sh
# test: long, 241 s; needs: clients
# Recovers the volumes of the dead machine m2 on m1, which has no room for another copy, while faults meet each step.
# DRIVER is dir or btrfs. KILLS selects the faults, and PHASES the steps before the commit.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

DRIVER=${DRIVER:-dir}
KILLS=${KILLS-leased agentd power}
PHASES=${PHASES-capture start commit}

need_wireguard
[ "$DRIVER" = dir ] || need_file_systems btrfs
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/faults.sh

# The service is ready only while its volume has a journal.
protects() { # protects NAMESPACE
	journal_manifest "$1" m2 | sed "s/data: {/&$keys, /" >"$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
	append "$1.test" one
	sed -i 's/\[m2\]/[m1, m2]/; s|/health}|/file/data/journal}, retries: 20|' "$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
	succeeds volume standby "$1/data" --on m1
	copies "$1" | grep ^m1/ >"$work/$1.standby"
}

has_state() { # has_state NAMESPACE STATE: agentd reports this state for the copy on m1.
	ctl --json volume ls "$1" 2>&1 | grep -q "\"copy\":{[^}]*\"state\":\"$2\""
}

runs_in_place() { # runs_in_place NAMESPACE
	within 90 has_state "$1" live || wrong "the copy of $1 is not live"
	within 90 answers "$1.test" /health ready || wrong "$1 does not answer"
	append "$1.test" two
	[ "$(xargs <"$(data_dir "$(cat "$work/$1.standby")")/journal")" = 'one two' ] || wrong "$1 does not write to its standby"
	copies "$1" | grep ^m1/ | cmp -s - "$work/$1.standby" || wrong "$1 has the copies $(copies "$1")"
	[ ! -s "$spaces/$1/violations" ] || wrong "$(cat "$spaces/$1/violations")"
}

holds() { # holds NAMESPACE PHASE: starts a failover, and waits until it is before PHASE.
	touch "$PLOYZ_FAILPOINT/$1.$2"
	ctl_start "$work/$1.out" migrate "$1/db" --from-standby --yes --wait 2m
	within 150 held "$2" "$work/$1.out" || bail "$1 is not held: $(cat "$work/$1.out")"
}

strikes() { # strikes FAULT
	case $1 in
	leased) kill_program m1 leased ;;
	agentd) kill_program m1 agentd ;;
	power) power_cut m1 && within 30 fault start m1 ;;
	esac
}

disks_make m1
if [ "$DRIVER" = btrfs ]; then
	pool=$ENGINE_TMPDIR/pool keys='driver: btrfs, quota: 8M'
	pool_make btrfs "$pool" 128M
	pool_make btrfs "$pool/m1" 512M
	pool_make btrfs "$pool/m2" 512M
	btrfs quota enable "$pool/m1" && btrfs quota enable "$pool/m2" || bail 'the pools have no quotas'
	machines_start 2 --btrfs-pool "$pool"
else
	keys='driver: dir'
	machines_start 2
fi
gateway=$(address m1):80
for ns in unready adopted restored $PHASES $KILLS; do
	protects "$ns"
done
disk_leave "$lab/m1/engine" 40
[ "$DRIVER" = dir ] || disk_leave "$pool/m1" 40

is_refused 6 'cannot refresh the standby .* stays usable' volume standby unready/data
case_result 'a refresh without room keeps the old standby' "$work/out"

fault kill m2
within 90 is_unlisted m2 || bail 'm2 is not missed'
succeeds --json migrate unready/db --from-standby --dry-run
said '"in_place":true'
directory=$(data_dir "$(cat "$work/unready.standby")")
mv "$directory/journal" "$directory/hidden"
ctl migrate unready/db --from-standby --yes >"$work/out" 2>&1 </dev/null
said 'the standby itself becomes volume unready/data.* for another attempt'
has_state unready kept || wrong 'the copy is no standby again'
mv "$directory/hidden" "$directory/journal"
commits migrate unready/db --from-standby --yes
said 'an earlier attempt has started a container on the standby'
runs_in_place unready
case_result 'a service that does not become ready leaves the standby for another attempt' "$work/out"

if [ "$DRIVER" = btrfs ]; then
	within 30 test ! -e "$pool/m1/.base.${directory##*/}@m1" || wrong 'the base of the refreshes stays'
	! fallocate -l 16M "$directory/large" 2>/dev/null || wrong 'the volume has no quota'
	case_result 'the volume gets its quota, and holds no old blocks'
fi

# Each fault also meets the namespace with its own name, after the commit. A deploy can survive a restart of agentd, so
# that fault is the last.
for kill in leased power agentd; do
	echo "$KILLS" | grep -qw "$kill" || continue
	for phase in $PHASES; do
		holds "$phase" "$phase"
	done
	holds "$kill" confirm
	strikes "$kill"
	rm "$PLOYZ_FAILPOINT"/*
	for phase in $PHASES; do
		within "$RECOVERY_S" ctl_ended "$work/$phase.out" || bail "$phase does not end: $(cat "$work/$phase.out")"
		[ "$(ctl_code "$work/$phase.out")" -ne 7 ] || continue
		within "$RECOVERY_S" has_state "$phase" kept || wrong "the copy of $phase is no standby again"
		within 60 test ! -s "$spaces/$phase/running" || wrong "$phase runs on a standby"
	done
	runs_in_place "$kill"
	case_result "the fault $kill leaves a standby before the commit, and the volume after it" "$work/$kill.out"
done
for phase in $PHASES; do
	grep -sqx 'exit 7' "$work/$phase.out" || commits migrate "$phase/db" --from-standby --yes --wait 2m
	runs_in_place "$phase"
	case_result "the same command succeeds after the faults before $phase" "$work/$phase.out"
done

commits machine rm --force m2 --yes
commits volume restore restored/data standby --yes
runs_in_place restored
case_result 'a lost volume is restored in place' "$work/out"

commits volume adopt adopted/data --on m1 --from "$(cut -d / -f 2 "$work/adopted.standby")"
said 'itself, because there is no room for a copy'
commits deploy -f "$work/adopted.yaml"
runs_in_place adopted
case_result 'a standby is adopted in place' "$work/out"
done_testing
