#!/bin/sh
# test: long, 56 s; needs: clients
# `heal` on three machines, one of which loses power and returns.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"

deploy_input() { # deploy_input NAMESPACE: deploys the manifest on standard input.
	cat >"$work/$1.yaml"
	deploy "$work/$1.yaml"
}

slots_on() { # slots_on NAMESPACE MACHINE
	head_has "$1" | grep -c " $(id_of "$2") "
}

has_left() { # has_left NAMESPACE MACHINE
	[ "$(slots_on "$1" "$2")" -eq 0 ] && [ -n "$(head_has "$1")" ]
}

# Prints what every write of a deploy changes.
writes() {
	ctl --json events | wc -l
	ctl --json deploy ls | wc -l
	ctl --json lease ls | grep -o '"revision":[0-9]*'
}

heal_often() {
	start "$work/heals" sh -c 'while :; do ployzctl --dir "$1" heal --unreachable-for 30s </dev/null & sleep 10; wait $!; done' \
		sh "$cluster_dir"
	heals=$started
}

is_cleaned() {
	ctl heal >"$work/out" 2>&1 </dev/null && [ -z "$(engine_has m3)" ]
}

engine_kept
lab_start 3 --engine "$work/engine"
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
for ns in shop busy; do
	web_manifest "$ns" 3 v1 | deploy_input "$ns"
done
{ web_manifest single 3 v1 && echo '    update: stop-first'; } | deploy_input single

before=$(writes)
run ctl heal
is "$code $out" '0 nothing to heal' 'a healthy cluster has nothing to heal'
is "$(writes)" "$before" 'and nothing is written'

# A deploy holds the lease of one namespace throughout.
: >"$PLOYZ_FAILPOINT/busy.head"
ctl_start "$work/holder" deploy -f "$work/busy.yaml"
within 60 held head "$work/holder" || bail "$(cat "$work/holder")"

fault kill m3
died=$(centiseconds)
heal_often
within 150 has_left shop m3 || wrong 'the replica is not replaced'
took=$(($(centiseconds) - died))
diag "the replicas are back after $(seconds "$took")"
[ "$took" -ge 2700 ] && in_time "$took" 7500 || wrong "that took $(seconds "$took")"
within 60 grep -q '^heal: 1 slot moved' "$work/heals" || wrong 'heal does not report it'
end_pid "$heals"
case_result 'the replicas are back within 75 s, although another lease is held' "$work/heals"
is "$(slots_on single m3) $(slots_on busy m3)" '1 1' 'the stop-first service and the held namespace are unchanged'
like "$(ctl doctor 2>&1 | tr -s '\n ' ' ')" 'if it is dead, run `ployzctl failover m3`' 'doctor offers the failover'

ctl_start "$work/waiter" heal --unreachable-for 30s --wait 5m
within 60 grep -q '^waiting up to .* namespace busy' "$work/waiter" || wrong 'it does not name the holder'
ctl deploy cancel "$(deploy_id "$work/holder")" >"$work/out" 2>&1
rm "$PLOYZ_FAILPOINT/busy.head"
within 120 ctl_ended "$work/waiter"
[ "$(ctl_code "$work/waiter")" = 0 ] && has_left busy m3 || wrong 'it does not heal the namespace'
case_result 'with --wait, that namespace is healed when its lease is free' "$work/waiter" "$work/holder"

before=$(writes)
run ctl heal --unreachable-for 30s
exits 0 'a slot that must stay is no failure'
is "$(writes)" "$before" 'and nothing is written for it'
command=$(printf '%s\n' "$out" | tr -s '\n ' ' ' | sed -n 's/.*run `ployzctl \(migrate [^`]*\)`.*/\1/p')
# shellcheck disable=SC2086 # the words of the command
run ctl $command
ok "the printed command moves it: $command" has_left single m3

fault start m3
within 120 is_cleaned || wrong "m3 has $(engine_has m3)"
case_result 'the old instances are removed when the machine is back' "$work/out"
is "$(ctl --json machine ls | grep -c '"life_cycle":"active"')" 3 'no machine is marked'
is "$(slots_on shop m3)" 0 'and nothing has moved back'
done_testing
