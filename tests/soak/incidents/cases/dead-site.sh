# shellcheck shell=sh disable=SC2034,SC2154
# The machine with the only replica is lost.
ns=bakery
complaint='bakery.test shows only an error page.'
outage=machine-unreachable
reported='map(select(.cause | not)) | length == 1'

cause() {
	manifest $ns m3 m1 >"$file"
	release 'first release'
	edit 's/\[m3\]/[m2, m3]/'
	release 'allow a second machine'
	power_off m3
}

repair() {
	tool heal '{"unreachable_for": "0s", "why": "m3 is down"}'
}

restore() {
	power_on m3
}
