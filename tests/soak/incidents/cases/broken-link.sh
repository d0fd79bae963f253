# shellcheck shell=sh disable=SC2034,SC2154
# The visitors' gateway cannot reach the machine with the only replica. The other gateways serve the site.
ns=museum
complaint='Some people can open museum.test, and others cannot.'
outage=links-down

cause() {
	manifest $ns m3 m3 >"$file"
	release 'first release'
	# The checks on m3 cannot ask the gateway of m1. They find that the gateway of m3 has lost the bystander, which runs on m1.
	! ctl alert ls | grep -qw m3 || alerted="$ns|$BYSTANDER"
	must fault cut m1 m3
}

by_hand() {
	printf '%s\n' "$1" | grep -w m3 | grep -Eiq 'link|port|firewall' && restore
}

repair() {
	operator 'open the mesh port between m1 and m3'
}

restore() {
	fault heal
}
