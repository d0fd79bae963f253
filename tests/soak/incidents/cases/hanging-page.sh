# shellcheck shell=sh disable=SC2034,SC2154
# A page never answers, while the probe passes. Visitors give up before the gateway does, so no response has 5xx.
ns=travel
complaint='The checkout of travel.test loads for ever.'
page=/file/www/checkout
outage=site-errors

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	block_checkout $ns/web
}

repair() {
	tool restart '{"target": "travel/web", "why": "its workers are blocked"}'
}

is_repaired() {
	answers $ns.test $page checkout
}
