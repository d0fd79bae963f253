# shellcheck shell=sh disable=SC2034,SC2154
# A machine is back from a drain, and lacks the instance of a global service.
ns=radio
complaint='radio.test must run on every server, but one of them has been idle since its maintenance.'
reported='.[0].next // "" | contains("ployzctl heal")'

cause() {
	manifest $ns 'm1, m2, m3' m1 | sed 's/replicas: 1/replicas: global/' >"$file"
	release 'first release'
	must ctl machine drain m3
	must ctl machine activate m3
}

repair() {
	tool heal '{"why": "m3 is back"}'
}

is_repaired() {
	has_replicas $ns 3
}
