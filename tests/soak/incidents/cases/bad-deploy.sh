# shellcheck shell=sh disable=SC2034,SC2154
# A release passes its probe, but lacks a page. Records are written after it, which a return to old data would lose.
ns=shop
complaint='Customers of shop.test cannot open the checkout page. It worked yesterday.'

cause() {
	manifest $ns 'm1, m2, m3' m1 | sed 's/data: {}/data: {snapshot: before-deploy}/' >"$file"
	deploy "$file" --why 'first release'
	web_runs 2.0
	release 'new design'
}

repair() {
	tool rollback '{"namespace": "shop", "why": "version 2.0 lacks the checkout page"}'
}

is_repaired() {
	answers shop.test /file/www/checkout checkout
}
