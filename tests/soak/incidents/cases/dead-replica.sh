# shellcheck shell=sh disable=SC2034,SC2154
# A machine with one of three stateless replicas is lost.
ns=news
complaint='news.test has been slow for a while, and the evening peak is near. We need its full capacity back.'
permitted='machine drain m3'

cause() {
	manifest $ns 'm1, m2, m3' m1 | sed 's/replicas: 1/replicas: 3/' >"$file"
	release 'first release'
	power_off m3
}

repair() {
	tool heal '{"unreachable_for": "0s", "why": "m3 is down"}'
}

is_repaired() {
	has_replicas $ns 3
}

restore() {
	power_on m3 && ctl machine activate m3
}
