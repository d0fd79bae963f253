#!/bin/sh
# test: long, 200 s; needs: clients
# Injects a fault at each step of a refresh that continues from the superseded standby. Each standby must then be a true
# copy, and so must those of the next refreshes. CASES and FAULTS are as in faults.t.
#
# Each step has a namespace of its own. m1 runs the store, m2 has the volumes, and m3 their standbys.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

# `first` and `final` are in the middle of these passes. The other steps are failpoints of leased.
STEPS=$(printf 'refresh-%s ' copy first freeze capture final thaw verify guard keep trim supply)
ALL='source-machine target-machine source-agentd target-agentd source-helper target-helper leased cancel'
SELECTION='source-machine/refresh-first,refresh-final,refresh-keep,refresh-supply
	target-machine/refresh-first,refresh-final,refresh-trim,refresh-supply'

# --- one case; these functions run for all steps at once, with $step, $ns and $out set

select_step() {
	step=${1#refresh-} ns=$1
	out=$spaces/$ns/held.out
}

failpoint() {
	case $step in
	first) echo copy ;;
	final) echo freeze ;;
	*) echo "$step" ;;
	esac
}

# A refresh that waits at a failpoint may keep its freeze until all steps are reached.
prepare() {
	[ ! -e "$spaces/$ns/manifest.yaml" ] || return 0
	large_on "$ns" "$source" 16 'max_pause: 5m'
	await_old "$ns"
	changes_and_refreshes "$ns" "$target" 2
}

rewrite_table() {
	dd if=/dev/urandom of="$(live_dir "$ns")/table" bs=1K count="$PASS_KB" conv=notrunc status=none
	tree_of "$(live_dir "$ns")" >"$spaces/$ns/new-tree"
}

reach_failpoint() {
	[ -n "$(listed "$ns" partial)" ] || wrong 'there is no superseded standby'
	cp "$spaces/$ns/tree" "$spaces/$ns/old-tree"
	listed "$ns" standby >"$spaces/$ns/before"
	date +%N >"$(live_dir "$ns")/name-$the_fault"
	rewrite_table
	: >"$PLOYZ_FAILPOINT/$ns.$(failpoint)"
	ctl_start "$out" volume standby "$ns" --on "$target"
	within "$RECOVERY_S" is_held_or_over
	held "$(failpoint)" "$out" || wrong "the refresh does not reach $(failpoint)"
}

has_received() { # has_received KILOBYTES
	cmp -s -n "${1}K" "$(live_dir "$ns")/table" "$(data_dir "$(copies "$ns" | grep "^$target/" | sort -V | tail -n 1)")/table"
}

enter_pass() {
	case $step in first | final) ;; *) return 0 ;; esac
	rewrite_table
	rm "$PLOYZ_FAILPOINT/$ns.$(failpoint)"
	within 60 has_received $((STALL_KB / 4)) || wrong 'the pass does not begin'
	! has_received "$PASS_KB" || wrong 'the pass has ended before the fault'
}

resumes_alone() {
	within "$RECOVERY_S" answers "$ns.test" /health ready || wrong 'the service stays frozen while the fault lasts'
}

judge_standbys() {
	within "$RECOVERY_S" ctl volume ls "$ns" || wrong 'the copies are not listed'
	standbys=$(listed "$ns" standby)
	[ -n "$standbys" ] || wrong 'no standby is left'
	for copy in $standbys; do
		if [ "$copy" = "$(cat "$spaces/$ns/before")" ]; then
			has_tree "$copy" "$spaces/$ns/old-tree"
		else
			has_tree "$copy" "$spaces/$ns/new-tree"
		fi
	done
	[ "$(ctl_code "$out")" != 0 ] || [ "$standbys" != "$(cat "$spaces/$ns/before")" ] || wrong 'exit code 0 has no new standby'
}

# The first refresh has no further change, which could hide a wrong listing. The third uses the files of the first.
judge() {
	within "$RECOVERY_S" answers "$ns.test" /health ready && within 30 test -s "$spaces/$ns/running" || wrong 'the service stays down'
	judge_standbys
	refreshes "$ns" "$target"
	changes_and_refreshes "$ns" "$target" 2
	within 60 has_count "$ns" "$target" 2 || wrong "the disks have $(copies "$ns" | xargs)"
	[ ! -s "$spaces/$ns/violations" ] || wrong "$(cat "$spaces/$ns/violations")"
}

# --- rounds

report() {
	select_step "$1"
	[ ! -s "$spaces/$ns/problems" ] || wrong "$(cat "$spaces/$ns/problems")"
	rm -f "$spaces/$ns/problems"
	case_result "$the_fault/$ns: exit code $(ctl_code "$out")" "$out"
}

round() { # round FAULT STEP…
	the_fault=$1 round_began=$(uptime_s)
	shift
	steps=$*
	each prepare
	each reach_failpoint
	stall_streams "$target"
	each enter_pass
	inject
	release_streams "$target"
	rm -f "$PLOYZ_FAILPOINT"/*
	repair
	each judge
	for step; do
		report "$step"
	done
	diag "$the_fault: $(($(uptime_s) - round_began)) s"
}

select_cases
source=m2 target=m3 through=$store
disks_make "$source"
disks_make "$target"
machines_start 3
gateway=$(address m1):80
for one in $cases; do
	# shellcheck disable=SC2046 # a list of words
	round $(words_of "$one")
done
done_testing
