#!/bin/sh
# test: long, 185 s; needs: clients
# Brings the machine of a volume back at each step of a failover. The failover then fails, or the old copy stays
# stopped; and what it has lost is deleted only by name.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

protects() { # protects NAMESPACE: the volume is on m2, and has a write that its standby on m3 lacks.
	for machines in m2 'm2, m3'; do
		journal_manifest "$1" "$machines" >"$work/$1.yaml"
		journal_deploy "$1" <"$work/$1.yaml"
	done
	append "$1.test" one
	succeeds volume standby "$1/data" --on m3
	append "$1.test" two
}

holds() { # holds NAMESPACE PHASE ARGUMENT…: starts a command, and waits until its deploy is before PHASE.
	holds_ns=$1 holds_phase=$2
	shift 2
	touch "$PLOYZ_FAILPOINT/$holds_ns.$holds_phase"
	ctl_start "$work/$holds_ns.out" "$@"
	within 90 held "$holds_phase" "$work/$holds_ns.out" || bail "$* is not held: $(cat "$work/$holds_ns.out")"
}

ends_with() { # ends_with NAMESPACE CODE: releases that deploy.
	rm "$PLOYZ_FAILPOINT/$1".*
	within 120 ctl_ended "$work/$1.out" || bail "the deploy does not end: $(cat "$work/$1.out")"
	cp "$work/$1.out" "$work/out"
	[ "$(ctl_code "$work/out")" -eq "$2" ] || wrong "the exit code is not $2: $(cat "$work/out")"
}

fails_over() { # fails_over NAMESPACE; the old container stays, so the clean-up is pending.
	ctl migrate "$1/db" --from-standby --yes >"$work/out" 2>&1 </dev/null
	code=$?
	[ "$code" -eq 7 ] || wrong "the failover ends with $code: $(cat "$work/out")"
}

runs_old_copy() { # runs_old_copy NAMESPACE
	grep -q " ployz.$1.data\$" "$spaces/$1/running"
}

keeps_all() { # keeps_all NAMESPACE: the service is back on its old copy.
	within 90 answers "$1.test" /health ready || wrong "$1 does not return"
	has_lines "$1.test" 'one two'
}

is_noticed() {
	ctl volume ls 2>&1 | grep -q 'copies on machine m2'
}

returns() {
	within 30 fault start m2
	within 120 all_answer || bail "m2 does not return: $(cat "$work/answer")"
}

machines_start 3
gateway=$(address m1):80
for ns in early late closed sealed removed; do
	protects $ns
done

agentd=$(cat "$lab/m2/run/agentd.pid")
inside m2 kill -STOP "$agentd"
ctl migrate early/db --from-standby --yes >"$work/out" 2>&1 </dev/null
[ $? -eq 6 ] || wrong 'the failover is not refused'
said 'cannot give up the volumes on machine m2: its (routed|dnsd|meshd) answers'
inside m2 kill -CONT "$agentd"
keeps_all early
case_result 'a machine whose agentd stalls is not lost' "$work/out"

# The stall has made agentd's requests to its engine time out.
within 60 ctl migrate sealed/db --to m3 --dry-run || bail 'm2 does not reach its engine'
holds sealed transfer migrate sealed/db --to m3 --yes
fault kill m2
within 90 is_noticed || bail 'm2 is not missed'
ends_with sealed 6
fails_over sealed
fails_over removed
ctl ns rm removed --yes >"$work/out" 2>&1 </dev/null
ctl volume rm removed/data --on m3 --yes >"$work/out" 2>&1 </dev/null
said 'deleted volume removed/data on machine m3'
holds early open migrate early/db --from-standby --yes
holds late commit migrate late/db --from-standby --yes
holds closed query migrate closed/db --from-standby --yes
returns
within 90 runs_old_copy early || wrong 'a copy without an open failover does not start'
! happens 10 runs_old_copy late || wrong 'the old copy starts during the failover'
! runs_old_copy closed || wrong 'the old copy starts during the failover'
case_result 'the old copy does not start while a failover is open'

ends_with early 6
said 'machine m2 answers, and has it'
keeps_all early
ends_with late 6
said 'machine m2 answers, and has it'
keeps_all late
case_result 'a failover fails if the machine is back at its first check, or at its last' "$work/out"

inside m1 kill -KILL "$(cat "$lab/m1/run/leased.pid")"
rm "$PLOYZ_FAILPOINT/closed.query"
within 120 runs_old_copy closed || wrong 'the old copy stays stopped'
keeps_all closed
case_result 'the old copy starts when the leased of its failover has exited'

! runs_old_copy removed || wrong 'the old copy starts'
! runs_old_copy sealed || wrong 'the old copy starts'
case_result 'the old copy does not start after the commit, even if the volume has been removed since'

succeeds deploy sweep sealed
succeeds volume prune --yes
has_lines sealed.test one
for ns in sealed removed; do
	said "not pruned: volume $ns/data on machine m2"
	[ $ns = removed ] || said 'sealed/data on machine m2 is not in use, but may have writes that a failover has lost'
	grep -q two "$(data_dir "m2/ployz.$ns.data")/journal" || wrong "the lost write of $ns is deleted"
done
case_result 'prune keeps the copies with the writes that a failover has lost' "$work/out"
done_testing
