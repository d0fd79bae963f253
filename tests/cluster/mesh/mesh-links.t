#!/bin/sh
# test: long, 184 s
# Tests clusters in which one link is down or one witness is silent: nothing of a running machine is replaced, `doctor`
# names the link, and its step restores the requests.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

use_store() { # use_store MACHINE [STORE]
	tests/lib/use-store "$(boot_pid "$1")" ${2:+"$(boot_pid "$2")"} || bail "cannot choose the store of $1"
}
signal_daemon() { # signal_daemon MACHINE DAEMON SIGNAL
	inside "$1" kill "-$3" "$(cat "$lab/$1/run/$2.pid")"
}
doctor_says() { # doctor_says MACHINE REGEX
	run on "$1" doctor
	printf '%s\n' "$out" | sed -z 's/\n  next  */; /g' | grep -Eq -e "$2"
}
# Without the right leader, the stores at the ends of the link take the leadership from each other.
has_stable_store() {
	on m1 quorum show 2>&1 | awk '/^PLOYZ_|^KV_/ { led += $3 == "m1" } END { exit led != 6 }'
}
all_ask_all() {
	for member in $members; do
		store=$member all_answer || return
	done
	store=m1
}

# part: cuts the link between m2 and m3, while only m2 uses the store of m2, and all others that of m3.
part() {
	for member in $members; do
		if [ "$member" = m2 ]; then use_store m2 m2; else use_store "$member" m3; fi
	done
	within 60 all_ask_all || bail "the buses do not change their stores: $(cat "$work/answer")"
	fault cut m2 m3
	within 120 has_stable_store || bail "m1 does not lead the store: $(on m1 quorum show 2>&1)"
}
# follow_step MACHINE REGEX: runs the command that `doctor` on this machine prints for the link.
follow_step() {
	within 60 doctor_says "$1" "to restore the requests between all machines, $2"
	tap_result $? "doctor on $1 prints the step that moves a store" || diag "$out"
	step=$(printf '%s\n' "$out" | sed -n 's/.*to restore the requests between all machines, \([^;]*\);.*/\1/p' | head -n 1)
	place=$(echo "$step" | sed -n 's/^on machine \([^,]*\),.*/\1/p')
	for member in $members; do
		use_store "$member"
	done
	# shellcheck disable=SC2046 # the words of the printed command
	run on "${place:-$1}" $(echo "$step" | sed 's/.*`ployzctl \([^`]*\)`.*/\1/')
	exits 0 "the step works as printed: $step"
	ok 'every machine asks every other one again' within 60 all_ask_all
}

lab_store=
lab_start 4 --engine fake
web_manifest shop 4 first >"$work/shop.yaml"
web_manifest shop 4 second >"$work/next.yaml"
run on m1 deploy -f "$work/shop.yaml"
exits 0 'each machine gets a replica'
head_has shop >"$work/slots"

# --- two stores, and a spare machine

part
for member in m1 m2 m3; do
	within 60 doctor_says "$member" 'machine m[23] can reach only 2 of 3 other machines: its link to machine m[23] is down'
	tap_result $? "doctor on $member names the link" || diag "$out"
	unlike "$out" 'a firewall|machine rm|ployzctl failover|--from-standby' 'and neither a firewall nor a removal'
	run on "$member" plan -f "$work/shop.yaml"
	like "$code $out$err" '^0 .*' 'an unchanged manifest has no changes' || diag "$out$err"
done
run on m1 deploy -f "$work/next.yaml"
like "$code $out$err" 'cannot replace slot [0-9] of service web: machine m2 did not answer, but is not known to be lost' 'a change is refused'
run on m2 heal --unreachable-for 0s
like "$code $out" '^1 machine m3 is unreachable from here, but may still run: machines m[14] and m[14] may still reach it' \
	'heal does not act on one report'
run on m1 machine rm --force m2 </dev/null
like "$err" 'machine m2 still runs: machine m1 reaches it' 'a removal warns before its question'
is "$(head_has shop)" "$(cat "$work/slots")" 'no replica has moved'
follow_step m2 'on machine m1, run `ployzctl quorum replace m3 '

# --- the same link, with one store at its ends

within 60 doctor_says m3 'machine m2 can reach only 2 of 3 other machines: its link to machine m3 is down; let these machines'
tap_result $? 'doctor still names the link' || diag "$out"
fault heal

# --- a dead machine, and a silent witness

ok 'the link works again' within 60 on m1 machine rtt
signal_daemon m4 meshd STOP
fault kill m3
within 60 doctor_says m1 'machine m3 does not answer, but machine m4 may still reach it'
tap_result $? 'doctor names the silent witness' || diag "$out"
run on m1 heal --unreachable-for 0s
exits 1 'heal waits for it'
signal_daemon m4 meshd CONT
within 60 doctor_says m1 'machine m3 does not answer: .*`ployzctl failover m3`'
tap_result $? 'with its report, the machine is lost' || diag "$out"
run on m1 heal --unreachable-for 0s
like "$code $out" 'heal: 1 slot moved' 'and heal replaces the replica'

# --- two stores, and no spare machine

run on m1 machine rm --force --yes m3
exits 0 'the dead machine is removed'
members='m1 m2 m4'
use_store m1 m4 && use_store m2 m2 && use_store m4 m4
within 60 all_ask_all || bail "the buses do not change their stores: $(cat "$work/answer")"
fault cut m2 m4
within 120 has_stable_store || bail "m1 does not lead the store: $(on m1 quorum show 2>&1)"
follow_step m1 'run `ployzctl quorum set 1 --with m1`'
done_testing
