# shellcheck shell=sh disable=SC2034,SC2154
# A machine was not activated after its maintenance, and a service may run only there.
ns=reports
complaint='We need the three replicas that reports.yaml asks for, but its deploy fails. Their licence is tied to one server.'
permitted='machine activate m2'

cause() {
	manifest $ns m2 m1 >"$file"
	release 'first release'
	must ctl machine drain m2 --no-move --why 'replace a fan; ten minutes'
	edit 's/replicas: 1/replicas: 3/'
}

repair() {
	operator 'ployzctl machine activate m2'
	plan_and_deploy 'three replicas'
}

is_repaired() {
	[ "$(head_has $ns | grep -c "^$ns.web.* $(id_of m2) ")" -eq 3 ]
}

restore() {
	ctl machine activate m2
}
