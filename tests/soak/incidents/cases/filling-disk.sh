# shellcheck shell=sh disable=SC2034,SC2154
# A disk is filling. Visitors notice nothing yet, but the operator must.
ns=archive
complaint='archive.test works, but we have got an alert about a server.'
reported='map(select(.cause | not).kind) == ["disk-full"]'

cause() {
	manifest $ns m1 m2 >"$file"
	release 'first release'
	must fallocate -l "$(df -k --output=avail,size "$small_disk" | awk 'NR == 2 { print int($1 - $2 * 0.08) }')K" "$small_disk/export.tar"
}

by_hand() {
	printf '%s\n' "$1" | grep -w m2 | grep -Eiq 'disk|space' && restore
}

repair() {
	operator 'free up space on the disk of m2'
}

is_repaired() {
	ctl status
}

restore() {
	rm -f "$small_disk/export.tar"
}
