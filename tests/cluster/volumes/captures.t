#!/bin/sh
# test: long, 179 s; needs: clients
# Injects each fault at each step of a branch, a restore and the refresh of a standby, on real engines and while the
# service acknowledges synced writes. CASES and FAULTS are as in tests/cluster/volumes/faults.t.
#
# Each step has a namespace of its own. m1 runs the store and executes the commands. The volume is on m2, the source of
# the faults' names; the branch and the standby are on m3, their target. A restore reads the standby.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh

steps_of() { # steps_of OPERATION STEP…
	operation=$1
	shift
	printf "$operation-%s " "$@"
}
# `first` and `final` are in the middle of these passes. The other steps are failpoints of leased.
STEPS="$(steps_of branch copy first freeze capture final thaw verify recheck start evidence commit confirm)
	$(steps_of restore capture final verify seal start evidence commit confirm)
	$(steps_of standby copy first freeze capture final thaw verify guard keep trim)"
ALL='cancel source-agentd target-agentd leased-and-client source-machine target-machine link full'
SELECTION='source-agentd/branch-thaw,branch-final,standby-capture,restore-start
	target-machine/branch-first,branch-commit,standby-keep,restore-final'

# --- one case; these functions run for all steps at once

# $ns is the namespace that has the data, and $copy the one that gets the new copy on $receiver.
select_step() {
	operation=${1%-*} phase=${1#*-}
	ns=$(cat "$work/ns-$1")
	out=$spaces/$ns/command.out
	copy=$ns receiver=$target
	[ "$operation" != branch ] || copy=$ns-b
	[ "$operation" != restore ] || receiver=$source
}

failpoint() {
	case $operation-$phase in
	*-first) echo copy ;;
	restore-final) echo capture ;;
	*-final) echo freeze ;;
	*) echo "$phase" ;;
	esac
}

quietly() { # quietly ARGUMENT…: the command must succeed.
	ctl "$@" >"$spaces/$ns/quiet.out" 2>&1 </dev/null || wrong "$* ends with $?: $(cat "$spaces/$ns/quiet.out")"
}

set_ballast() { # set_ballast KILOBYTES
	ballast "$ns" "$1"
	[ "$copy" = "$ns" ] || cp "$spaces/$ns/ballast" "$spaces/$copy/ballast"
}

deploy_once() {
	[ ! -e "$spaces/$ns/manifest.yaml" ] || return 0
	echo word | ctl secret set "$ns/password" >"$spaces/$ns/quiet.out" 2>&1 || wrong 'cannot store a secret'
	{ journal_manifest "$ns" "$source" && echo '    env: {PASSWORD: {secret: password}}'; } >"$spaces/$ns/new.yaml"
	journal_deploy "$ns" <"$spaces/$ns/new.yaml"
}

# A restore loses the writes after its snapshot, so the watcher gets only the earlier ones.
prepare() {
	[ "$operation-$phase" = restore-final ] && set_ballast "$PASS_KB" || set_ballast 256
	cp "$spaces/$ns/ballast" "$spaces/$ns/ballast-before"
	cp "$spaces/$ns/acked" "$spaces/$ns/acked-before"
	[ "$operation" = branch ] || quietly volume standby "$ns/data" --on "$target"
	: >"$spaces/$ns/acked-later"
	live "$ns" >"$spaces/$ns/before"
	copies "$ns" >"$spaces/$ns/copies-before"
	cp "$spaces/$ns/running" "$spaces/$ns/running-before"
}

writes_file() {
	[ "$operation" = restore ] && echo acked-later || echo acked
}

writes() {
	wc -l <"$spaces/$ns/$(writes_file)"
}

has_written() { # has_written COUNT
	[ "$(writes)" -gt "$1" ]
}

takes_writes() { # takes_writes SECONDS
	within "$1" has_written $(($(writes) + 2))
}

submit() {
	takes_writes 60 || wrong 'the service takes no writes before the command'
	cp "$spaces/$ns/acked" "$spaces/$ns/acked-at-start"
	[ "$copy" = "$ns" ] || cp "$spaces/$ns/acked" "$spaces/$copy/acked"
	: >"$PLOYZ_FAILPOINT/$copy.$(failpoint)"
	case $operation in
	branch) ctl_start "$out" branch "$ns" "$copy" --to "$target" --host "$ns.test=$copy.test" --yes ;;
	restore) ctl_start "$out" volume restore "$ns/data" standby --yes ;;
	standby) ctl_start "$out" volume standby "$ns/data" --on "$target" ;;
	esac
	within "$RECOVERY_S" is_held_or_over
	held "$(failpoint)" "$out" || wrong "the command does not reach $(failpoint)"
}

# A freeze lasts only 30 s, so these steps begin last.
is_frozen_step() {
	case $step in branch-capture | standby-capture | *-thaw) ;; *) return 1 ;; esac
}

submit_early() {
	is_frozen_step || submit
}

submit_late() {
	! is_frozen_step || submit
}

has_received() { # has_received KILOBYTES
	incoming=$(copies "$copy" | grep "^$receiver/" | grep -vxFf "$spaces/$ns/copies-before")
	[ -n "$incoming" ] && [ "$(du -sk "$(data_dir "$incoming")" | cut -f 1)" -ge "$1" ]
}

enter_pass() {
	case $phase in first | final) ;; *) return 0 ;; esac
	[ "$operation" = restore ] || set_ballast "$PASS_KB"
	rm "$PLOYZ_FAILPOINT/$copy.$(failpoint)"
	within 60 has_received $((STALL_KB / 2)) || wrong 'the pass does not begin'
}

is_in_pass() {
	case $phase in first | final) ! has_received "$PASS_KB" || wrong 'the pass has ended before the fault' ;; esac
}

resumes_alone() {
	takes_writes "$RECOVERY_S" || wrong 'the source does not resume while the fault lasts'
}

# --- verdicts

lacks() { # lacks LINES JOURNAL: prints the number of lines that the journal lacks.
	grep -cvxFf "$2" "$1"
}

# Sets $done to yes or no. A client that was killed or left in doubt has no outcome, so `deploy attach` must have it.
judge_outcome() {
	ctl deploy attach "$(deploy_id "$out")" >"$spaces/$ns/attach.out" 2>&1 </dev/null
	attached=$?
	case $attached in
	0 | 7) done=yes ;;
	3 | 4 | 5 | 6 | 8) done=no ;;
	*) wrong "deploy attach ends with $attached: $(cat "$spaces/$ns/attach.out")" ;;
	esac
	case $the_fault:$(ctl_code "$out"):$done in
	*:9:* | leased-and-client:137:* | *:[07]:yes | *:[34568]:no) ;;
	*) wrong "the command has ended with $(ctl_code "$out"), and deploy attach with $attached" ;;
	esac
}

judge_undisturbed() {
	[ "$(live "$ns")" = "$before" ] || wrong "the source runs on $(live "$ns") instead of $before"
	[ "$the_fault" = source-machine ] || cmp -s "$spaces/$ns/running" "$spaces/$ns/running-before" ||
		wrong 'the source was restarted'
}

has_container() {
	engine_has "$target" | grep -q " $copy\."
}

branch_is_gone() {
	copies "$copy"
	[ -z "$(copies "$copy")" ] && ! has_container
}

# A machine that was away may still have the candidate. The command has then named the sweep that removes it.
judge_branch() {
	judge_undisturbed
	if [ "$done" = yes ]; then
		within "$RECOVERY_S" test -s "$spaces/$copy/running" || wrong 'the branch does not run'
		judge_data "$copy"
		return
	fi
	! grep -q "deploy sweep $copy" "$out" "$spaces/$ns/attach.out" || within 60 ctl deploy sweep "$copy"
	within "$RECOVERY_S" branch_is_gone || wrong "the failed branch has left a container or $(copies "$copy")"
	[ ! -s "$spaces/$copy/violations" ] || wrong "$(cat "$spaces/$copy/violations")"
	case $(ctl_code "$out") in
	# A command that was killed cannot remove its secret, and the next round uses this name again.
	9 | 137) ctl secret rm "$copy/password" --yes >/dev/null 2>&1 </dev/null ;;
	*) ! ctl secret ls "$copy" 2>&1 </dev/null | grep -q "$copy/password" || wrong 'the failed branch has left a secret' ;;
	esac
}

# The writer continues, so its list is read before the journals.
judge_restore() {
	cp "$spaces/$ns/acked-later" "$spaces/$ns/later"
	journal=$(data_dir "$(live "$ns")")/journal
	if [ "$done" = no ]; then
		[ "$(live "$ns")" = "$before" ] || wrong 'a failed restore has replaced the data'
		[ "$(lacks "$spaces/$ns/later" "$journal")" -eq 0 ] || wrong 'a failed restore has lost writes'
		return
	fi
	! grep -qxF "$(head -n 1 "$spaces/$ns/acked-later")" "$journal" || wrong 'the data is not that of the snapshot'
	cat "$journal" "$(data_dir "$before")/journal" >"$spaces/$ns/both"
	[ "$(lacks "$spaces/$ns/later" "$spaces/$ns/both")" -eq 0 ] ||
		wrong 'a write is neither in the restored copy nor in the replaced one'
}

exports_standby() {
	rm -rf "$spaces/$ns/standby" && mkdir "$spaces/$ns/standby" &&
		ctl volume export "$ns/data" --snapshot standby 2>&1 >"$spaces/$ns/standby.tar" </dev/null &&
		tar -C "$spaces/$ns/standby" -xf "$spaces/$ns/standby.tar" && touch "$spaces/$ns/standby/journal"
}

holds() { # holds BALLAST LINES
	cmp -s "$spaces/$ns/$1" "$spaces/$ns/standby/ballast" &&
		[ "$(lacks "$spaces/$ns/$2" "$spaces/$ns/standby/journal")" -eq 0 ]
}

# A refresh that has failed at its very end may have replaced the standby.
judge_standby() {
	judge_undisturbed
	within 60 exports_standby || wrong "cannot export the standby: $(exports_standby)"
	holds ballast acked-at-start || { [ "$done" = no ] && holds ballast-before acked-before; } ||
		wrong 'the standby is incomplete'
}

judge() {
	before=$(cat "$spaces/$ns/before")
	takes_writes "$RECOVERY_S" || wrong 'the source is left frozen or stopped'
	judge_outcome
	takes_writes "$RECOVERY_S" && [ "$(live "$ns" | wc -l)" -eq 1 ] || wrong 'the service is not on exactly one copy'
	judge_data "$ns"
	"judge_$operation"
}

# --- the way back to one live copy, by the commands that an operator would use

is_tidy() {
	ctl deploy sweep "$copy"
	case $operation in
	branch) ctl ns rm "$copy" --volumes --yes ;;
	standby) ctl volume standby "$ns/data" --on "$target" && [ "$(copies "$ns" | wc -l)" -eq 2 ] || return ;;
	esac
	for old in $(copies "$ns" | grep -vxF "$(live "$ns")"); do
		generation=${old##*.}
		[ "$generation" != data ] || generation=1
		ctl volume rm "$ns/data" --on "${old%/*}" --generation "$generation" --yes
	done
	has_copies "$ns" "$(live "$ns")" && { [ "$copy" = "$ns" ] || branch_is_gone; }
} </dev/null

tidy() {
	[ -s "$spaces/$ns/problems" ] || within 90 is_tidy || wrong "cannot clean up: $(is_tidy 2>&1)"
}

# --- rounds

namespace_new() { # namespace_new STEP
	number=$((number + 1))
	echo "$1$number" >"$work/ns-$1"
	watch_add "$1$number"
	watch_add "$1$number-b"
}

# A namespace in which a case has failed is given up, so that the next case does not fail for the same reason.
report() {
	select_step "$1"
	[ ! -s "$spaces/$ns/problems" ] || wrong "namespace $ns: $(cat "$spaces/$ns/problems")"
	[ -z "${SHOW-}" ] || diag "$(cat "$out")"
	case_result "$the_fault/$1: exit code $(ctl_code "$out")" "$out" "$spaces/$ns/attach.out"
	[ ! -s "$spaces/$ns/problems" ] || rm "$work/ns-$1"
}

for_all() { # for_all FUNCTION: calls it in this shell.
	for step in $steps; do
		select_step "$step"
		"$1"
	done
}

# in_batches FUNCTION: like `each`, for five steps at a time. More plans would make the machines miss their probes.
in_batches() {
	echo "$steps" | xargs -n 5 | while read -r steps; do
		each "$1" </dev/null
	done
}

is_prepared() {
	[ ! -s "$spaces/$ns/problems" ] || bail "cannot prepare namespace $ns: $(cat "$spaces/$ns/problems")"
}

start_writer() {
	writer_start "$ns" "$store" "$(writes_file)"
}

stop_writer() {
	writer_stop "$ns"
}

round() { # round FAULT STEP…
	the_fault=$1 round_began=$(uptime_s)
	shift
	steps=$*
	for step; do
		[ -e "$work/ns-$step" ] || namespace_new "$step"
	done
	in_batches deploy_once
	in_batches prepare
	for_all is_prepared
	for_all start_writer
	in_batches submit_early
	each submit_late
	stall_streams "$source" && stall_streams "$target"
	each enter_pass
	each is_in_pass
	inject
	release_streams "$source" && release_streams "$target"
	rm -f "$PLOYZ_FAILPOINT"/*
	repair
	each judge
	for_all stop_writer
	in_batches tidy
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
for one in $cases; do
	# shellcheck disable=SC2046 # a list of words
	round $(words_of "$one")
done
done_testing
