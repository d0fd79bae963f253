# shellcheck shell=sh disable=SC2034,SC2154
# The pages hang, while a monitor still gets its answers. No response has 5xx.
ns=museum
complaint='Visitors say that museum.test does not load, but our monitor shows it as up.'
page=/file/www/checkout
outage=site-errors

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	crowd_start monitor 1 /slow/750
	must within 60 crowd_was monitor served 15
	crowd_start readers 3 $page
	block_checkout $ns/web
}

repair() {
	tool restart '{"target": "museum/web", "why": "its workers are blocked"}'
}

is_repaired() {
	answers $ns.test $page checkout
}
