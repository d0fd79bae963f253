#!/bin/sh
# An intact store raises no alarm while deploys run beside a compaction, elections, a restart and a mirror that lags.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
. tests/damage/damage.sh

# A deploy may fail during a fault; only its reason counts.
deploy_on() {
	until [ -e "$work/stop" ]; do
		number=$((number + 1))
		release m1 busy "v$number"
		cat "$work/output" >>"$work/deploys"
	done
}
has_committed() { # has_committed REVISION
	[ "$(ctl ns ls | awk '$1 == "busy" { print $2 }')" -ge "$1" ]
}

lab_store='' lab_start 3 --engine fake --forward none
within 90 is_healthy || bail "the cluster is not healthy: $(cat "$work/doctor")"
deploy_on &
deploying=$!
end_later "$deploying"
must has_committed 3
must fault kill m3
must has_committed 6
must ctl store compact --keep 1 --yes
must fault start m3
must all_answer
must ctl quorum step-down m1
must ctl quorum step-down m2
touch "$work/stop"
wait "$deploying"
must release m3 busy last
must is_healthy
! grep -E 'is damaged|has lost entries' "$work/deploys" "$lab"/m?/log/meshd.log >"$work/alarms" ||
	wrong "a false alarm: $(cat "$work/alarms")"
verdict "$version: an intact store raises no alarm"
done_testing
