#!/bin/sh
# routed starts while a damaged store leads, as it may after a power cut. It gets its route once an intact store leads.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
. tests/damage/damage.sh

STORES=3 victim=m2 stream=PLOYZ_INTENT signal=INT

has_route() {
	on m1 route ls 2>&1 | grep -q '^shop\.test.* m1 '
}
routed_answers_without_route() {
	on m1 route ls >"$work/routes" 2>&1 && ! grep -q ' m1 ' "$work/routes"
}

lab_store='' lab_start 3 --engine fake --forward none
within 90 is_healthy || bail "the cluster is not healthy: $(cat "$work/doctor")"
echo "{namespace: shop-x, services: {web: {image: 'app:1', ports: {http: {port: 8080}},
  routes: [{http: {port: http, hosts: [shop.test]}}]}}}" >"$work/shop.yaml"
must on m1 deploy -f "$work/shop.yaml"
must release m1 later one
must mirrors_are_current
must has_route

# The damaged store stays the leader while its meshd is suspended.
suspended=$(daemon_pid m2 meshd)
kill -STOP "$suspended"
logged=$(($(wc -l <"$lab/$victim/log/meshd.log") + 1))
restart_store damage_text bit last intent.namespace.shop-x
# nats-server 2.10 sometimes starts without answering the other stores. The suspended meshd would restart it.
happens 30 elect_victim || restart_store true
must elect_victim
kill -TERM "$(daemon_pid m1 routed)"
must routed_answers_without_route
kill -CONT "$suspended"
within 90 has_route || wrong 'silent: routed keeps the view of the damaged store'
must others_took_over
follow m1 "$(step 1)"
must is_healthy
verdict "$version: a daemon that has read from a damaged store reads again"
done_testing
