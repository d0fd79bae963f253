#!/bin/sh
# A local mirror is damaged, and later the single store in another entry. The mirror is rebuilt in between, so `recover`
# on that machine brings back both entries.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
. tests/damage/damage.sh

STORES=1 victim=m1 stream=PLOYZ_INTENT signal=INT

lab_start 2 --engine fake --forward none
within 90 is_healthy || bail "the cluster is not healthy: $(cat "$work/doctor")"
for ns in first-x second-x third-x; do
	must release m1 $ns one
done
must mirrors_are_current
server=run/nats.conf
restart_store damage_text bit last intent.namespace.first-x
within 90 mirrors_are_current || wrong 'silent: the mirror is not rebuilt'
server=run/store/store.conf
restart_store damage_text bit last intent.namespace.second-x
must reports m1 'ployzctl recover'
follow m1 recover
must has_revision first-x 1
must has_revision second-x 1
must is_healthy
verdict "$version: a damaged mirror, and then a damaged store"
done_testing
