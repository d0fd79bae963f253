#!/bin/sh
# test: long, 269 s; needs: clients
# Injects each fault at each step of a migration, on real engines and while the service acknowledges synced writes.
#
#   CASES='FAULT[/STEP,…] …'   only these, such as CASES='link cancel/seal,digest'
#   FAULTS=whole               every fault at every step; otherwise a selection
#
# Each step has a namespace of its own, so that one fault meets all steps at the same time. m1 runs the store, and
# executes the migrations unless the fault's row names another machine. m2 and m3 take turns as source and target.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh

# `first` and `final` are in the middle of these passes. The other steps are failpoints of leased.
STEPS='copy first seal transfer final digest start evidence commit confirm'
ALL='source-agentd target-agentd source-helper target-helper leased leased-and-client store store-machine source-machine
	target-machine leading-target link source-cut target-cut full lease cancel'
SELECTION='target-agentd/first,digest,evidence leased-and-client/final,commit source-machine/final,start,commit
	cancel/first,digest'

# --- one case; these functions run for all steps at once, with $step, $ns and $out set

select_step() {
	step=$1
	ns=$(cat "$work/ns-$step")
	out=$spaces/$ns/migrate.out
}

prepare() {
	[ -e "$spaces/$ns/manifest.yaml" ] || {
		journal_manifest "$ns" 'm2, m3' >"$spaces/$ns/new.yaml"
		journal_deploy "$ns" <"$spaces/$ns/new.yaml"
	}
	judge_serves "$ns" 30
	ballast "$ns" 256
	[ "$(live "$ns" | cut -d / -f 1)" = "$source" ] || { migrates "$ns" "$source" && prunes "$ns"; }
	live "$ns" >"$spaces/$ns/before"
	cp "$spaces/$ns/running" "$spaces/$ns/running-before"
}

failpoint() {
	case $step in
	first) echo copy ;;
	final) echo seal ;;
	*) echo "$step" ;;
	esac
}

reach_failpoint() {
	: >"$PLOYZ_FAILPOINT/$ns.$(failpoint)"
	cluster_dir=$lab/$through ctl_start "$out" migrate "$ns/db" --to "$target" --yes
	within "$RECOVERY_S" is_held_or_over
	held "$(failpoint)" "$out" || wrong "the migration does not reach $(failpoint)"
}

received_kb() {
	du -sk "$(volumes_dir "$target")/ployz.$ns.data"* | cut -f 1
}

has_received() { # has_received KILOBYTES
	[ "$(received_kb)" -ge "$1" ]
}

enter_pass() {
	case $step in first | final) ;; *) return 0 ;; esac
	ballast "$ns" "$PASS_KB"
	rm "$PLOYZ_FAILPOINT/$ns.$(failpoint)"
	within 60 has_received $((STALL_KB / 2)) || wrong 'the pass does not begin'
}

is_in_pass() {
	case $step in first | final) ! has_received "$PASS_KB" || wrong 'the pass has ended before the fault' ;; esac
}

# Unless the migration has committed, the service must return while the target is still unusable.
resumes_alone() {
	case $step:$(ctl_code "$out") in commit:9 | confirm:* | *:0 | *:7) return ;; esac
	within "$RECOVERY_S" has_more_writes $(($(acked "$ns") + 3)) ||
		wrong 'the source does not resume while the fault lasts'
}

# A client that was killed or left in doubt has no outcome, so `deploy attach` must have it. It runs only now, because
# it would also resolve the migration.
judge_outcome() {
	outcome=$(ctl_code "$out")
	case $the_fault:$outcome in
	*:9 | leased-and-client:137) ;;
	*) judge_exit "$outcome" "$before" "$after" "$target" ;;
	esac
	ctl deploy attach "$(deploy_id "$out")" >"$spaces/$ns/attach.out" 2>&1 </dev/null
	judge_exit $? "$before" "$after" "$target"
	case $the_fault:$step in
	*:confirm) [ "$after" != "$before" ] || wrong 'a commit was undone' ;;
	cancel:commit) ;;
	cancel:* | lease:*) [ "$after" = "$before" ] || wrong 'the migration has committed after it was stopped' ;;
	esac
	case $the_fault:$step in
	cancel:copy | cancel:first | lease:copy | lease:first | full:copy | full:first | link:copy | link:first)
		cmp -s "$spaces/$ns/running" "$spaces/$ns/running-before" || wrong 'the service was restarted before the seal'
		;;
	esac
}

# Succeeds when the target's copy is gone, or is kept; sets $kept to its generation.
attempt_is_settled() {
	kept=$(ctl volume ls "$ns" -o wide </dev/null | awk -v m="$target" '$2 == m && $3 == "replaced" { print $NF }')
	kept=${kept##*.}
	[ -n "$kept" ] || has_copies "$ns" "$before"
}

is_removed() {
	ctl volume rm "$ns/data" --on "$target" --generation "$kept" --yes </dev/null || {
		ctl deploy sweep "$ns" </dev/null
		return 1
	}
}

# A failed migration keeps its copy if a process has run on it, and never keeps an incomplete one.
judge_attempt() {
	within "$RECOVERY_S" attempt_is_settled || return
	attempt=$(tail -n 1 "$spaces/$ns/ran")
	if [ -z "$kept" ]; then
		[ "$attempt" = "${before#*/}" ] || wrong "a process has run on $attempt, which was deleted"
		return
	fi
	cmp -s "$spaces/$ns/ballast" "$(data_dir "$target/ployz.$ns.data.$kept")/ballast" ||
		wrong 'an incomplete copy is kept'
	within 60 is_removed || wrong 'cannot remove the copy of the failed migration'
}

judge() {
	before=$(cat "$spaces/$ns/before")
	judge_serves "$ns" "$RECOVERY_S"
	after=$(live "$ns")
	[ "$after" != "$before" ] || judge_attempt
	judge_copies "$ns" "$(printf '%s\n' "$before" "$after")" "$RECOVERY_S"
	judge_data "$ns"
	judge_outcome
	[ "$after" = "$before" ] && echo stays >"$spaces/$ns/result" || echo moves >"$spaces/$ns/result"
}

# Leaves the service on the target, which is the source of the next round.
migrates_again() {
	[ ! -s "$spaces/$ns/problems" ] || return 0
	within 60 lease_is_free || wrong "the lease stays held: $(ctl lease ls)"
	! grep -q '^exit 7' "$out" || ctl deploy sweep "$ns" >"$spaces/$ns/sweep.out" 2>&1 </dev/null ||
		wrong "the printed step fails: $(cat "$spaces/$ns/sweep.out")"
	[ "$(cat "$spaces/$ns/result")" = stays ] || migrates "$ns" "$source"
	migrates "$ns" "$target"
	prunes "$ns"
}

# A lease that could not be released stays held until its term ends. A migration to the current machine needs the lease,
# and changes nothing.
lease_is_free() {
	ctl migrate "$ns/db" --to "$(live "$ns" | cut -d / -f 1)" --yes </dev/null
	[ $? -ne 4 ]
}

# --- rounds

namespace_new() { # namespace_new STEP
	number=$((number + 1))
	echo "$1$number" >"$work/ns-$1"
	watch_add "$1$number"
}

# A namespace in which a case has failed is given up, so that the next case does not fail for the same reason.
report() {
	select_step "$1"
	writer_stop "$ns"
	[ ! -s "$spaces/$ns/problems" ] || wrong "namespace $ns, from $source to $target: $(cat "$spaces/$ns/problems")"
	[ -z "${SHOW-}" ] || diag "$(cat "$out")"
	case_result "$the_fault/$step: exit code $(ctl_code "$out"), the volume $(cat "$spaces/$ns/result")" "$out"
	[ ! -s "$spaces/$ns/problems" ] || rm "$work/ns-$step"
}

round() { # round FAULT STEP…
	the_fault=$1 round_began=$(uptime_s)
	shift
	steps=$*
	case $the_fault in
	store-machine) through=$source ;;
	leading-target) through=$target ;;
	*) through=$store ;;
	esac
	for step; do
		[ -e "$work/ns-$step" ] || namespace_new "$step"
		writer_start "$(cat "$work/ns-$step")"
	done
	each prepare
	each reach_failpoint
	stall_streams "$target"
	each enter_pass
	each is_in_pass
	inject
	release_streams "$target"
	rm -f "$PLOYZ_FAILPOINT"/*
	repair
	each judge
	each migrates_again
	for step; do
		report "$step"
	done
	diag "$the_fault: $(($(uptime_s) - round_began)) s"
	set -- "$source"
	source=$target target=$1
}

select_cases
source=m2 target=m3
disks_make "$source"
disks_make "$target"
machines_start 3
for one in $cases; do
	# shellcheck disable=SC2046 # a list of words
	round $(words_of "$one")
done
done_testing
