#!/bin/sh
# test: long, 103 s; needs: clients
# Compares the estimates of pauses with the real ones, for the round-trip times in RTTS (milliseconds) between all
# machines. m1 executes the commands, and each machine has a store.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

has_measured() {
	ctl machine rtt | awk -v rtt="$rtt" 'NR > 1 && $3 >= rtt && $3 < rtt + 20 { n++ } END { exit n != 6 }'
}

# compare WHAT MILLISECONDS: the last command has estimated that pause within a third, and 2 s for the machines' speed.
compare() {
	estimate=$(perl -ne 'print $1 * ($2 ? 1 : 1000) if /estimated pause[^:]*: ([\d.]+) (m?)s/' "$work/out")
	error=$((${estimate:?} - ${2:?}))
	[ "${error#-}" -le $(($2 / 3 + 2000)) ] || wrong 'the estimate is wrong'
	case_result "$1 at $rtt ms: estimated $estimate ms, paused $2 ms" "$work/out"
}

# shellcheck disable=SC2034 # for lab_start
lab_store=
machines_start 3
succeeds quorum set 3
for machines in m2 'm2, m3'; do
	journal_manifest shop "$machines" >"$work/shop.yaml"
	journal_deploy shop <"$work/shop.yaml"
done
ballast shop 64
for rtt in ${RTTS:-0 80 200}; do
	for machine in $members; do
		[ "$rtt" -eq 0 ] || fault delay "$machine" "$((rtt / 2))ms"
	done
	within 60 has_measured || bail "the delay is not measured: $(ctl machine rtt)"
	live shop | grep -q ^m2/ && target=m3 || target=m2
	succeeds volume standby shop --on "$target"
	compare 'a standby' "$(sed -n 's/.*were frozen for \([0-9]*\) ms.*/\1/p' "$work/out")"
	succeeds migrate shop/db --to "$target" --yes
	compare 'a move' "$(awk '/ stopping on / && !stop { stop = $1 } $3 == "cleaning" { printf "%.0f", ($1 - stop) * 1000 }' "$work/out")"
done
done_testing
