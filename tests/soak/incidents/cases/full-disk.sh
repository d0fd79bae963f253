# shellcheck shell=sh disable=SC2034,SC2154
# A file that does not belong to Ployz fills the disk of a volume.
ns=photos
complaint='People can look at photos.test, but nothing that they upload is saved.'
page=/append/upload/data/journal
outage=disk-full
reported='map(select(.cause | not)) | length == 1'
permitted='image prune|migrate photos/db(/0)? --to[ =]m[13]'

cause() {
	manifest $ns m1 m2 >"$file"
	echo "    routes: [{http: {port: http, hosts: [$ns.test], path: /append}}]" >>"$file"
	release 'first release'
	edit 's/\[m2\]/[m1, m2, m3]/'
	release 'allow every machine'
	fallocate -l 512M "$small_disk/old-backup.tar" 2>/dev/null
	must within 60 is_refused
}

# The disk may get blocks back, and the last block of the journal still has room.
is_refused() {
	head -c 64M /dev/zero >>"$small_disk/old-backup.tar"
	! stores $ns "$(printf '%0400d' 0)" && ! stores $ns later
}

by_hand() {
	printf '%s\n' "$1" | grep -w m2 | grep -Eiq 'disk|space' && restore
}

repair() {
	operator 'free up space on the disk of m2'
}

restore() {
	rm -f "$small_disk/old-backup.tar"
}
