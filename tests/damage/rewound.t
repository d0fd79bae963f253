#!/bin/sh
# The machine with the store is put back to an earlier copy of its disk. Changes are refused while the other machine
# answers, and each way out works as `doctor` prints it. WAYS selects some of them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
. tests/damage/damage.sh

off() { # off MACHINE
	off_pid=$(boot_pid "$1")
	fault kill "$1" >/dev/null && within 30 gone "$off_pid"
}
boot() { # boot MACHINE
	fault start "$1" >/dev/null && within 90 on "$1" lease ls
}

# rewind [MACHINE [COMMAND…]]: m1 loses revision 2 of $ns and a secret. MACHINE is off until the command has run.
rewind() {
	release m1 "$ns" one || wrong "cannot deploy: $(cat "$work/output")"
	off m1 && cp -a "$lab/m1" "$lab.copy" && boot m1 && within 90 all_answer || wrong 'cannot copy m1'
	within 30 release m1 "$ns" two && { [ "$way" = late ] || secret m1 "$ns/key"; } || wrong "cannot write: $(cat "$work/output")"
	within 90 mirrors_are_current || wrong 'the mirrors are not current'
	entries m1 PLOYZ_INTENT >"$work/acknowledged"
	[ $# = 0 ] || off "$1"
	off m1 && rm -r "$lab/m1" && mv "$lab.copy" "$lab/m1" && boot m1 || wrong 'cannot rewind m1'
	absent=${1-}
	[ $# -lt 2 ] || { shift && "$@"; } || wrong "$* fails: $(cat "$work/output")"
	[ -z "$absent" ] || boot "$absent"
	within 90 all_answer || wrong 'm2 does not answer'
}

is_refused() { # is_refused WHAT COMMAND…
	what=$1
	shift
	! "$@" && grep -q 'has lost entries.*ployzctl recover' "$work/output" || wrong "silent: $what: $(cat "$work/output")"
}
back_up() {
	ctl offsite set "$work/repository" --recovery-file "$work/recovery" >"$work/output" 2>&1
}

changes_are_refused() {
	is_refused 'a deploy' release m1 "$ns" three
	is_refused 'a secret' secret m1 "$ns/other"
	is_refused 'an off-site repository' back_up
	for member in m2 m1; do
		within 30 reports "$member" 'has lost entries' && [ "$(step 1)" = recover ] ||
			wrong "unrepaired: doctor on $member does not offer \`recover\` first: $(cat "$work/doctor")"
	done
}

# nats-server asks for a new consumer after 10 to 20 s without a heartbeat.
mirror_has_changed() {
	entries m2 PLOYZ_INTENT "$(id_of m2)" >"$work/mirrored" && ! cmp -s "$work/mirrored" "$work/acknowledged"
}

continues_with() { # continues_with REVISION
	within 60 has_revision "$ns" "$1" || wrong "unrepaired: the revision is not $1: $(ctl ns ls 2>&1)"
	within 60 release m1 "$ns" four && has_revision "$ns" $(($1 + 1)) || wrong "unrepaired: no deploy: $(cat "$work/output")"
}
dismissed() {
	ctl store dismiss && is_healthy
}

way_recover() {
	rewind "$@"
	changes_are_refused
	! happens 25 mirror_has_changed || wrong 'unrepaired: the mirror of m2 has followed the store'
	follow m1 "$(step 1)"
	continues_with 2
	ctl secret ls | grep -q "$ns.*key" || wrong 'unrepaired: the secret is lost'
	within 60 is_healthy || wrong 'unrepaired: doctor reports a problem'
}
way_boot() {
	way_recover m2
}
# The older store takes a secret while m2 is off. m2 then answers too late for the check of a change.
way_late() {
	rewind m2 within 30 secret m1 "$ns/later"
	within 60 reports m1 'has lost entries'
	is_refused 'a secret' secret m1 "$ns/other"
	kill -STOP "$(daemon_pid m2 meshd)"
	is_refused 'a secret while m2 is slow' secret m1 "$ns/other"
	kill -CONT "$(daemon_pid m2 meshd)"
	follow m1 recover
	grep -q '^PLOYZ_SECRETS  *m1 .* yes ' "$work/output" || wrong "unrepaired: the secrets are not m1's: $(cat "$work/output")"
	continues_with 2
	ctl secret ls | grep -q "$ns.*later" || wrong 'unrepaired: the later secret is lost'
	within 60 dismissed || wrong 'unrepaired: doctor reports a problem'
}
way_accept() {
	rewind
	changes_are_refused
	follow m2 "$(step 2)"
	continues_with 1
	within 60 dismissed || wrong 'unrepaired: doctor reports a problem'
}
way_remove() {
	rewind
	changes_are_refused
	follow m1 'machine rm m2 --force --yes'
	continues_with 1
}

lab_start 2 --engine fake --forward none
within 90 is_healthy || bail "the cluster is not healthy: $(cat "$work/doctor")"
for way in ${WAYS-recover boot late accept remove}; do
	ns=shop-$way
	"way_$way"
	verdict "$version: a store that has gone back in time: $way"
done
done_testing
