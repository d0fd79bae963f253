# shellcheck shell=sh disable=SC2034,SC2154
# The maintenance page was not removed after the maintenance.
ns=booking
complaint='Nobody can use booking.test, although the team finished its work on it an hour ago.'
outage=routes-paused
reported='length == 1'
permitted='route resume booking'

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	must ctl route pause $ns --message 'Back soon'
}

repair() {
	operator 'ployzctl route resume booking'
}

restore() {
	ctl route resume $ns
}
