#!/bin/sh
# An entry that a later one has replaced is damaged after a change of the quorum, so no mirror can vouch for it. A
# snapshot with that entry cannot be loaded. No backup is made of it, and the step of `doctor` repairs the store.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
. tests/damage/damage.sh

stream=PLOYZ_SECRETS

back_up() {
	rm -f "$work/backup"
	ctl backup "$work/backup" --to "$recipient" >"$work/output" 2>&1
}

# obsolete STORES QUORUM-ARGUMENT…
obsolete() {
	STORES=$1 victim=m2 ns=stores$1-x signal=INT
	shift
	for _ in 1 2 3; do
		must secret m1 "$ns/key"
	done
	must ctl quorum "$@"
	must is_healthy
	must mirrors_are_current
	logged=$(($(wc -l <"$lab/$victim/log/meshd.log") + 1))
	restart_store damage_text bit first "$ns"
	[ "$STORES" = 1 ] || within 90 elect_victim || wrong "$victim does not become the leader"
	[ "$STORES" = 3 ] || { ! back_up && grep -q 'ployzctl recover' "$work/output"; } ||
		wrong "silent: a backup is not refused: $(cat "$work/output")"
	within 60 reports m2 'of machine m2: the store.* is damaged' || wrong 'silent: doctor has no step'
	[ "$STORES" = 1 ] || within 60 others_took_over
	first_step=$(step 1)
	follow m2 "$first_step"
	must is_healthy
	back_up || wrong "unrepaired: no backup: $(cat "$work/output")"
	[ "$(entries m1 $stream | grep -c "$ns")" = 3 ] || wrong 'unrepaired: a version of the secret is missing'
	verdict "$version, $STORES: an obsolete entry: \`$first_step\`"
}

lab_start 3 --engine fake --forward none
within 90 is_healthy || bail "the cluster is not healthy: $(cat "$work/doctor")"
recipient=$(ctl backup key "$work/key" 2>/dev/null)
obsolete 1 replace m1 --with m2
obsolete 3 set 3
done_testing
