#!/bin/sh
# test: long, 123 s; needs: clients
# `volume standby` without --on, as a schedule runs it: many times, and after the volume or its standby has lost its
# machine. REFRESHES is the number of refreshes (50).
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

refreshes=${REFRESHES:-50}

goes_to() { # goes_to MACHINE REGEX
	succeeds volume standby shop
	said "goes to machine $1: $2.* machine $1 has a standby"
}

entries() { # entries STREAM
	ctl --json store usage | grep -o "\"PLOYZ_$1\"[^}]*" | sed 's/.*"messages":\([0-9]*\).*/\1/'
}

grows_by() { # grows_by STREAM BEFORE LIMIT
	[ -n "$2" ] && [ $(($(entries "$1") - $2)) -le "$3" ] || wrong "PLOYZ_$1 has grown from $2 to $(entries "$1") entries"
}

is_unreachable() {
	! ctl machine rtt m1
}

machines_start 3
gateway=$(address m1):80
succeeds machine label m3 --zone b
for machines in m2 'm1, m2, m3'; do
	journal_manifest shop "$machines" >"$work/shop.yaml"
	journal_deploy shop <"$work/shop.yaml"
done
append shop.test one
goes_to m3 'it is in another zone'
case_result 'the first standby goes to another zone' "$work/out"

history=$(ctl ns history shop)
intent=$(entries INTENT) status=$(entries STATUS) manifests=$(entries MANIFESTS)
for _ in $(seq "$refreshes"); do
	goes_to m3 'it has the newest standby'
done
[ "$(copies shop | cut -d / -f 1 | xargs)" = 'm2 m3' ] || wrong "the copies are $(copies shop | xargs)"
grows_by INTENT "$intent" $((2 * refreshes))
grows_by STATUS "$status" "$refreshes"
grows_by MANIFESTS "$manifests" 0
[ "$(ctl ns history shop | cut -d ' ' -f 1)" = "$(echo "$history" | cut -d ' ' -f 1)" ] ||
	wrong "the history is: $(ctl ns history shop)"
succeeds ns manifest shop 1
case_result "$refreshes refreshes leave one standby, two entries and one record each, and every revision" "$work/out"

standby=$(copies shop | grep ^m3/)
fault kill m2
within 30 is_unreachable
ctl volume standby shop >"$work/out" 2>&1 && wrong 'it succeeds'
said 'machine does not answer.*--from-standby'
[ "$(copies shop | grep ^m3/)" = "$standby" ] || wrong "the copies are $(copies shop | xargs)"
case_result "without the volume's machine, the standby stays as it is" "$work/out"

ctl migrate shop/db --from-standby --yes >"$work/out" 2>&1 </dev/null
within 60 answers shop.test /health ready || wrong "the failover has failed: $(cat "$work/out")"
goes_to m1 'it is in another zone'
goes_to m1 'it has the newest standby'
[ "$(copies shop | grep -c ^m1/)" -eq 1 ] || wrong "the copies are $(copies shop | xargs)"
case_result 'after a failover, another machine gets the standby' "$work/out"

fault start m2
within 90 all_answer && within 60 ctl deploy sweep shop || wrong 'm2 does not return'
kept=$(copies shop | grep ^m2/)
succeeds machine drain m1 --no-move
goes_to m2 'it is in another zone'
said 'the standby on machine m1 is not refreshed'
copies shop | grep -qx "$kept" || wrong "the copy from before the failover is gone: $(copies shop | xargs)"
case_result "after a drain of the standby's machine too, and the old copy there stays" "$work/out"

succeeds machine activate m1
succeeds migrate shop/db --to m2 --yes
succeeds volume standby shop
said 'machine m[13] has a standby'
has_lines shop.test one
case_result "and after a move to the standby's machine" "$work/out"
done_testing
