# shellcheck shell=sh disable=SC2034,SC2154
# A release passes its probe, and answers a page with 500.
ns=florist
complaint='Orders on florist.test fail since this morning, although every instance is ready.'
page=/append/order/orders/new
outage=site-errors

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	web_runs 2.0
	release 'new design'
}

repair() {
	tool rollback '{"namespace": "florist", "why": "version 2.0 cannot take orders"}'
}

# The logs still explain the incident.
is_repaired() {
	get $ns.test $page && ctl logs --gateway $ns | grep "$page" && ctl logs $ns/web --since 1h | grep 'cannot load the template'
}
