# shellcheck shell=sh disable=SC2034,SC2154
# HAProxy is suspended on the machine that the visitors use.
ns=school
complaint='school.test does not answer at all.'
outage='proxy-unreachable'

cause() {
	manifest $ns 'm1, m2, m3' m1 >"$file"
	release 'first release'
	proxy=$(ctl --json status | jq --arg id "$(id_of m1)" '.observation[] | select(.machine == $id).status.haproxy.pid // empty')
	must inside m1 kill -STOP "$proxy"
}

by_hand() {
	printf '%s\n' "$1" | grep -w m1 | grep -Eiq 'gateway|haproxy' && restore
}

repair() {
	operator 'restart the gateway of m1'
}

restore() {
	inside m1 kill -CONT "$proxy"
}
