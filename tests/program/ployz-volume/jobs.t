#!/bin/sh
# test: gate, 30 s
# Tests each kind of job, what a pass sends, and what the digest covers.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh

helper_start sender
helper_start receiver
from=$disk/from to=$disk/to
mkdir "$from" "$to"

# final NUMBER FIELD: prints a number from the last answer to that job in $out.
final() {
	printf '%s\n' "$out" | grep "^$1 " | tail -n 1 | sed -n "s/.*\"$2\":\([0-9]*\).*/\1/p" | grep . || echo 0
}

# --- check and measure

run job check "$disk/not/yet"
exits 0 'rsync runs in the sandbox'
ok 'the check reports the free space of the nearest parent' [ "$(final 1 total_bytes)" -gt 0 ]
helper_start bare --rsync "$work/none"
run "$BUILD/tool/volume-job" "$work/bare.sock" '{"kind":"check"}'
like "$out" '"failed".*"rsync is not installed".*apt-get install rsync' 'a missing rsync has a next step'

chown 70:71 "$from"
chmod 710 "$from"
run job check "$from"
like "$out" '"digest":"70:71 710"' 'the check reports the owner and mode'
ok 'an empty volume is sent' copy_pass "$from" "$to"
ok 'with its owner and mode' same_trees "$from" "$to"

mkdir "$from/dir" "$from/moved"
head -c 4M /dev/urandom >"$from/table"
ln "$from/table" "$from/dir/link"
truncate -s 64M "$from/sparse"
echo 0 | tee "$from/mapped" "$from/quiet" "$from/moved/file" >"$from/dir/other"
run job measure "$from"
is "$(final 1 files) $(final 1 total_bytes)" "9 $(du -sB1 "$from" | cut -f 1)" 'the measurement agrees with du'
is "$(final 1 links)" 1 'it counts the further names of a file'
mkdir -p "$disk/outer/a/two words" "$disk/outer-disk" && ln -s outer "$disk/link"
mount -t tmpfs none "$disk/outer-disk" && mount --bind "$disk/outer-disk" "$disk/outer/a/two words"
run job measure "$disk/link"
like "$out" '"mounts":\["a/two words"\]' 'it reports the mounts below the directory'
umount "$disk/outer/a/two words" "$disk/outer-disk"
run job view '' "\"pid\":$$,\"name\":\"no-such-container\",\"mounts\":{\"/d\":\"$from\"}"
like "$out" '"failed".*cannot read the mounts of its process' 'a view of a process outside the container fails'
run job disk "$from"
is "$(final 1 disk_inodes)" "$(stat -f -c %c "$from")" 'the inodes are those of the file system'
ok 'and some of them are free' [ "$(final 1 free_inodes)" -gt 0 ]

# --- passes

mkfifo "$work/lines"
"$BUILD/tool/volume-tree" map "$from/mapped" <"$work/lines" &
exec 7>"$work/lines"
write_mapped() {
	echo "$1" >&7
	within 30 grep -q "$1" "$from/mapped"
}
write_mapped 1
let_age
run copy_pass "$from" "$to"
ok 'the first pass' same_trees "$from" "$to"
ok 'holes stay holes' [ "$(stat -c %b "$to/sparse")" -lt 100 ]
ok 'and are not sent as zeros' [ "$(final 1 done_bytes)" -lt 5000000 ]
run copy_pass "$from" "$to"
is "$code $(final 1 files) $(final 1 total_bytes)" '0 0 0' 'a pass without changes sends no file'

write_mapped 2
exec 7>&-
run copy_pass "$from" "$to"
is "$(final 1 files) $(cat "$to/mapped")" '1 2' 'a second write through the same mapping is sent'

if "$BUILD/tool/volume-tree" stall /dev/null </dev/null; then
	mkdir "$disk/slow" "$disk/slow-copy"
	head -c 2M /dev/urandom >"$disk/slow/file"
	# The write outlasts the time for which a file counts as young, and then the first pass, unless that waits for it.
	sleep 6 | "$BUILD/tool/volume-tree" stall "$disk/slow/file" &
	writer=$!
	let_age
	run copy_pass "$disk/slow" "$disk/slow-copy"
	wait "$writer"
	run copy_pass "$disk/slow" "$disk/slow-copy"
	ok 'a write that is in progress during a pass arrives whole' same_trees "$disk/slow" "$disk/slow-copy"
	run job forget '' '"listing":"slow"'
else
	skip 'a write that is in progress during a pass arrives whole' 'the kernel refuses userfaultfd'
fi

printf x | dd of="$from/table" bs=1 seek=100000 conv=notrunc status=none
run copy_pass "$from" "$to"
ok 'of a changed file, only the changed block is sent' [ "$(final 1 done_bytes)" -lt 20000 ]
ok 'and it has both names' same_trees "$from" "$to"

setfattr -n security.SMACK64 -v source "$from/dir"
setfattr -n security.SMACK64 -v target "$to/dir"
ok 'security labels are no error' copy_pass "$from" "$to"
is "$(getfattr --absolute-names --only-values -n security.SMACK64 "$to/dir")" target 'and belong to each machine'
ok 'the digest leaves them out' same_trees "$from" "$to"

# The rate keeps rsync in the first file while the later entries change.
head -c 2M /dev/urandom >"$from/dir/first"
echo 1 | tee "$from/quiet" "$from/replaced" >"$from/moved/file"
let_age
copy_pass "$from" "$to" 600000 >"$work/pass" &
passing=$!
within 30 test -s "$to/dir/first"
mkdir "$disk/outside"
echo secret >"$disk/outside/file"
mv "$from/moved" "$from/away"
ln -s "$disk/outside" "$from/moved"
rm "$from/quiet" "$from/replaced"
mkfifo "$from/quiet"
mknod "$from/replaced" c 42 0
within 30 gone $passing || kill "$(child_of $passing volume-job)"
wait $passing
is $? 0 'entries that become a link, a FIFO or a device during a pass are no error' || diag "$(tail -n 2 "$work/pass")"
is "$(cat "$to/moved/file")" 0 'the link is not followed'
ok 'progress is reported' [ "$(grep -c '^1 .*"running".*"done_bytes"' "$work/pass")" -ge 3 ]
out=$(cat "$work/pass")
ok 'the rate is kept' [ "$(final 1 elapsed_ms)" -ge 2500 ]
rm "$from/moved"
mv "$from/away" "$from/moved"
copy_pass "$from" "$to" >/dev/null
ok 'when the directory is back, its file is sent' same_trees "$from" "$to"

rm -r "$from/moved" "$to/moved"
ln -s "$disk/outside" "$to/moved"
copy_pass "$from" "$to" >/dev/null
is "$(cat "$disk/outside/file")" secret 'a removal does not follow a link in the copy'

# --- listings

state=$disk/sender-state
touch -d '25 hours ago' "$state/old"
touch -d '23 hours ago' "$state/recent"
ok 'a listing is forgotten' job forget '' '"listing":"from"'
ok 'also twice' job forget '' '"listing":"from"'
is "$(ls -A "$state")" recent 'a listing expires after a day'

# --- copy

mkdir "$disk/random" "$disk/copy"
"$BUILD/tool/volume-tree" "$disk/random" 1 400 "$disk/outside"
ok 'a local copy' job copy "$disk/copy" "\"source\":\"$disk/random\""
ok 'is identical' same_trees "$disk/random" "$disk/copy"
touch "$disk/copy/extra"
run job copy "$disk/copy" "\"source\":\"$disk/random\""
like "$out" '"failed".*the copy differs' 'a copy that differs fails'

# --- digest

mkdir "$disk/digest" "$work/memory"
mount -t tmpfs tmpfs "$work/memory"
at_end "umount $work/memory"
cp -a "$disk/random" "$work/memory/"
is "$(digest_of "$work/memory/random")" "$(digest_of "$disk/random" || echo none)" 'another file system has the same digest'
run job measure "$work/memory"
like "$out" '"failed".*on a tmpfs' 'a volume in memory cannot move'

cd "$disk/digest" || exit
touch a b
ln -s x link
mknod device c 42 0
while read -r change; do
	touch -h -d @1 . ./*
	before=$(digest_of "$PWD")
	eval "$change"
	[ "$change" != "${change#touch}" ] || touch -h -d @1 . ./*
	isnt "$(digest_of "$PWD" || echo "$before")" "$before" "the digest changes with: $change"
done <<'END'
ln -f a b
mv b c
truncate -s 1 a
chown 1 a
chgrp 1 a
chmod u+s a
chmod 700 .
touch -d @1.000000001 a
ln -sfn y link
rm device; mknod device c 42 1
rm device; mknod device b 42 1
setfattr -n user.x -v 1 a
setfattr -n user.x -v 2 a
setfacl -m u:5:r a
setfacl -d -m u:5:r .
END

setfattr -n trusted.x -v 1 a
run job measure "$PWD"
like "$out" '"failed".*cannot copy ./a: its extended attribute trusted.x' 'an attribute that rsync would drop is refused'
setfattr -x trusted.x a
mkdir -p "$(printf '%0200d/' $(seq 20))"
run job measure "$PWD"
like "$out" '"failed".*the path is longer than' 'so is a path that is too long for rsync'
cd "$OLDPWD" || exit

# --- bad jobs

while IFS='|' read -r text reason; do
	run "$BUILD/tool/volume-job" "$sender" "$text"
	like "$out" "\"failed\".*$reason" "refused: $text"
done <<END
nonsense|JSON
{"kind":"other"}|other
{"kind":"digest"}|needs an absolute path
{"kind":"digest","path":"from"}|needs an absolute path
{"kind":"digest","path":"$disk/none"}|cannot open $disk/none: No such file
{"kind":"digest","path":"$from/table"}|Not a directory
{"kind":"copy","path":"$to"}|needs an absolute source
{"kind":"receive","path":"$to"}|needs a stream
{"kind":"forget","listing":"../from"}|needs a file name
END
helper_start other --user nobody
run "$BUILD/tool/volume-job" "$work/other.sock" '{"kind":"check"}'
like "$out" '"failed".*cannot accept a job from user 0' 'refused: a job from another user'
done_testing
