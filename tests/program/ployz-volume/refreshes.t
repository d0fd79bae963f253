#!/bin/sh
# test: gate, 5 s
# Tests a refresh that continues from the files and listings of an earlier one, and what a pass leaves in the page cache.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh

helper_start sender
helper_start receiver
from=$disk/from volumes=$work/volumes cached=$disk/cached
to=$volumes/1/_data
# The receiver has its own file system, because its sync would also clean the sender's pages.
mkdir "$volumes"
mount -t tmpfs tmpfs "$volumes"
at_end "umount $volumes"
mkdir -p "$from/dir" "$to" "$cached" "$cached-copy"

# send FROM TO SENDER-JSON [RECEIVER-JSON]: makes a pass whose listings are named after FROM.
send() {
	run "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"send\",\"path\":\"$1\",\"listing\":\"${1##*/}\",$3}" \
		"$receiver" "{\"kind\":\"receive\",\"path\":\"$2\",\"listing\":\"${1##*/}\",\"standby\":\"m2\"${4:+,$4}}"
}

sent() { # sent FIELD: prints a number from the sender's last answer.
	printf '%s\n' "$out" | grep '^1 ' | tail -n 1 | sed -n "s/.*\"$1\":\([0-9]*\).*/\1/p" | grep . || echo 0
}

# swap OLD NEW: gives the files of one engine volume to another, whose directory is then $to.
swap() {
	to=$volumes/$2/_data
	mkdir -p "$to"
	run "$BUILD/tool/volume-job" "$receiver" \
		"{\"kind\":\"swap\",\"path\":\"$volumes\",\"source\":\"$1\",\"name\":\"$2\",\"listing\":\"from\",\"compared\":$compared}"
}

first_pass() {
	send "$from" "$to" '"pass":1,"continues":true' '"partial":true'
}

# The writers are frozen, so the helper does not sync.
final_pass() {
	send "$from" "$to" '"pass":2,"continues":true,"final":true,"frozen":true'
	compared=$(date +%s%6N)
}

agree() {
	same_trees "$from" "$to" &&
		[ "$(contents_of "$sender" "$from")" = "$("$BUILD/tool/volume-job" "$receiver" \
			"{\"kind\":\"digest\",\"path\":\"$to\",\"listing\":\"from\"}" | sed -n 's/.*"contents":"\([0-9a-f]*\)".*/\1/p')" ]
}

mkfifo "$work/lines"
echo 0 | tee "$from/mapped" "$from/gone" >"$from/dir/quiet"
"$BUILD/tool/volume-tree" map "$from/mapped" <"$work/lines" &
exec 7>"$work/lines"
write_mapped() {
	echo "$1" >&7
	within 30 grep -q "$1" "$from/mapped"
}
head -c 4M /dev/urandom >"$from/table"
head -c 1M /dev/urandom >"$from/dir/archive"
head -c 1M /dev/urandom >"$cached/hot"
head -c 20M /dev/urandom >"$cached/cold"
send "$from" "$to" '"pass":1'
# The page becomes dirty after the sync of that pass. The file is then too old to be sent again for its age.
write_mapped 1
head -c 2M /dev/urandom >"$from/late"
let_age

# --- a mapping that stays dirty

final_pass
is "$code $(cat "$to/mapped")" '0 1' 'the frozen pass sends a write through a mapping'
ctime=$(stat -c %z "$from/mapped")
write_mapped 2
exec 7>&-
[ "$(stat -c %z "$from/mapped")" = "$ctime" ] || diag 'the kernel has written the page back, so the next write has set the ctime'
swap 1 2
is "$code $(echo "$out" | grep -c suspect)" '0 0' 'an untouched partial copy is trusted'
first_pass
is "$code $(cat "$to/mapped")" '0 2' 'the next refresh sends a write that has set no ctime'
# This also holds if another program has synced the disk meanwhile.
ok 'it reads every file of the frozen pass again' [ "$(sent total_bytes)" -ge $((2 << 20)) ]
final_pass
ok 'and the sides agree' agree

# --- only the changes

swap 2 3
printf x | dd of="$from/table" bs=1 seek=100000 conv=notrunc status=none
rm "$from/gone"
echo new >"$from/new"
ctime=$(stat -c %z "$to/dir/archive")
first_pass
is "$code $(($(sent total_bytes) >> 20))" '0 4' 'a continued pass has only the changed files'
ok 'and sends only their changed blocks' [ "$(sent done_bytes)" -lt 20000 ]
is "$(stat -c %z "$to/dir/archive")" "$ctime" 'the receiver does not touch another file'
final_pass
ok 'the copy is complete' agree

# --- a partial copy that cannot be trusted

has_later_ctime() {
	chmod 644 "$to/dir/quiet"
	[ "$(stat -c %.6Z "$to/dir/quiet" | tr -d .)" -gt "$compared" ]
}
within 30 has_later_ctime
swap 3 4
like "$code $out" '^0 .*"suspect":"./dir/quiet has changed"' 'the swap reports a touched file'
ok 'and still moves the files' test -s "$to/table"
compared=$(date +%s%6N)
"$BUILD/tool/volume-job" "$receiver" '{"kind":"forget","listing":"from"}' >/dev/null
swap 4 5
like "$code $out" '^0 .*"suspect":"its sums are gone"' 'it also reports missing sums'

# --- the page cache

resident_kib() {
	echo $(($(fincore -bno RES "$1") / 1024))
}
sync "$cached/hot" "$cached/cold"
dd if="$cached/cold" iflag=nocache count=0 status=none
cat "$cached/hot" >/dev/null
is "$(resident_kib "$cached/hot") $(resident_kib "$cached/cold")" '1024 0' 'one file is cached, and one is not'
send "$cached" "$cached-copy" '"pass":1'
is "$code $(resident_kib "$cached/hot")" '0 1024' 'a first pass leaves cached pages in the cache'
is "$(resident_kib "$cached/cold")" 0 'and adds none'
ok 'it has read the files' same_bytes "$cached" "$cached-copy"
done_testing
