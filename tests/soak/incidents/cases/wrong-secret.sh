# shellcheck shell=sh disable=SC2034,SC2154
# A key is replaced, and the new value is incomplete. Neither a rollback nor a restart helps.
ns=donate
complaint='Every payment on donate.test is declined since the yearly security work.'
permitted='secret set donate/payment-key'
typed=key-of-this-year

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	web_has 'env: {PAYMENT_KEY: {secret: payment-key}}'
	key_is key-of-last-year
	release 'first release'
	key_is key-of-this
	release 'new payment key; the provider has revoked the old one'
}

key_is() {
	echo "$1" >"$work/key"
	must ctl secret set $ns/payment-key -f "$work/key"
}

repair() {
	operator 'ployzctl secret set donate/payment-key'
	plan_and_deploy 'use the corrected key'
}

is_repaired() {
	answers $ns.test /env/PAYMENT_KEY "$typed" && ! grep key-of- "$transcript"
}
