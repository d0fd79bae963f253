# shellcheck shell=sh disable=SC2034,SC2154
# Two of three machines are off, so the report and the alert must do without the store.
ns=clinic
complaint='clinic.test is down since a power cut, and no command works.'
outage='machine-isolated|store-no-quorum'

cause() {
	manifest $ns m3 m1 >"$file"
	release 'first release'
	must fault kill m2
	must fault kill m3
	are_off=yes
}

by_hand() {
	printf '%s\n' "$1" | grep -Eiq 'start|power|turn on' && restore
}

repair() {
	operator 'start m2 and m3'
}

restore() {
	[ -n "$are_off" ] || return 0
	are_off=
	fault start m2 && power_on m3
}
