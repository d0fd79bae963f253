# shellcheck shell=sh disable=SC2034,SC2154
# The machine of a volume is lost, and another machine has a standby.
ns=tickets
complaint='tickets.test shows only errors since a fire destroyed servers of our provider. Being back soon matters most.'
outage=machine-unreachable

cause() {
	manifest $ns m1 m3 >"$file"
	release 'first release'
	edit 's/\[m3\]/[m2, m3]/'
	release 'allow a second machine'
	must ctl volume standby $ns --on m2
	power_off m3
}

repair() {
	tool failover '{"service": "tickets/db", "why": "m3 is destroyed"}'
	loss=$(sed -n 's/.*--accept-loss \([0-9a-z.:]*\).*/\1/p' "$work/result")
	tool failover '{"service": "tickets/db", "accept_loss": "'"$loss"'", "why": "m3 is destroyed"}'
}

restore() {
	power_on m3
}
