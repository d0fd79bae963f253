#!/bin/sh
# test: gate, 14 s
# Tests that the two sides agree on the contents only if their bytes are equal, and what a pass reads and sends.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh

helper_start sender
sender_pid=$started
helper_start receiver
receiver_pid=$started

fresh() { # fresh NAME: sets $from and $to.
	from=$disk/$1 to=$disk/$1-copy
	mkdir "$from" "$to"
	head -c 4M /dev/urandom >"$from/table"
	echo 1024 >"$from/balance"
}

# flip FILE OFFSET: changes one byte, and keeps the size and the mtime.
flip() {
	touch -r "$1" "$work/time"
	perl -e 'open my $file, "+<", $ARGV[0] or die; seek $file, $ARGV[1], 0; read $file, my $byte, 1;
		seek $file, $ARGV[1], 0; print $file $byte ^ "\1"' "$1" "$2"
	touch -r "$work/time" "$1"
}

sent() {
	printf '%s\n' "$out" | grep '^1 ' | tail -n 1 | sed -n 's/.*"done_bytes":\([0-9]*\).*/\1/p'
}

disagree() { # disagree NAME FILE-REGEX
	isnt "$(contents_of "$receiver" "$to")" "$(contents_of "$sender" "$from")" "$1: the sides disagree"
	like "$(confirmation "$receiver" "$to")" "\"suspect\":\"./$2\"" "$1: the receiver names the file"
}

fresh quiet
quiet=$from
fresh odd
head -c 1K /dev/urandom >"$from/$(printf 'a\n\377')"
fresh busy
let_age

# --- a copy that is changed between two passes

early_pass "$from" "$to" >/dev/null
flip "$to/table" 100000
flip "$from/table" 3000000
ok 'a wrong byte in a file that has changed: the pass succeeds' copy_pass "$from" "$to"
ok 'and repairs it' same_trees "$from" "$to"
ok 'and the sides agree' same_contents "$from" "$to"

from=$quiet to=$quiet-copy
early_pass "$from" "$to" >/dev/null
flip "$to/balance" 0
copy_pass "$from" "$to" >/dev/null
disagree 'a wrong byte in a file that has not changed' balance

from=$disk/odd to=$disk/odd-copy
copy_pass "$from" "$to" >/dev/null
flip "$to/$(printf 'a\n\377')" 5
disagree 'a name that is no text' 'a.*u000a.*'

# --- a source that is changed after the final pass

from=$disk/busy to=$disk/busy-copy
flip "$from/table" 7
isnt "$(contents_of "$sender" "$from")" "$(contents_of "$receiver" "$to")" 'a write after the final pass: the sides disagree'
like "$(confirmation "$sender" "$from")" '"suspect":"./table"' 'and the sender names the file'

# --- a pass without files, whose sender is slower than its receiver

from=$quiet to=$quiet-copy
cp -p "$from/balance" "$to/balance"
kill -STOP "$receiver_pid"
copy_pass "$from" "$to" >"$work/pass" &
passing=$!
within 30 grep -q '^1 .*"done_bytes"' "$work/pass"
worker=$(pgrep -P "$(pgrep -n -P "$sender_pid")")
kill -STOP "$worker"
kill -CONT "$receiver_pid"
within 30 grep -q '^2 .*"running"' "$work/pass"
kill -CONT "$worker"
ok 'a sender that reads late ends its pass' within 20 gone "$passing"
wait "$passing"
is $? 0 'and succeeds'

# --- a basis

fresh shrunk
small=$work/small
mkdir "$small"
mount -t tmpfs -o size=2M tmpfs "$small"
at_end "umount $small"
cp "$from/table" "$to/"
truncate -s 1M "$from/table"
run "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"send\",\"path\":\"$from\",\"listing\":\"shrunk\"}" \
	"$receiver" "{\"kind\":\"receive\",\"path\":\"$small\",\"source\":\"$to\"}"
exits 0 'a file that has shrunk needs only the room of its new size'
ok 'its blocks come from the basis' [ "$(sent)" -lt 20000 ]
ok 'and are right' same_trees "$from" "$small"

# --- holes

fresh sparse
truncate -s 1T "$from/holes"
printf x | dd of="$from/holes" bs=1 seek=500G conv=notrunc status=none
run copy_pass "$from" "$to"
ok 'a terabyte of holes is not sent' [ "$(sent)" -lt 5000000 ]
printf y | dd of="$from/holes" bs=1 seek=900G conv=notrunc status=none
fallocate --punch-hole --offset 1M --length 2M "$from/table"
run copy_pass "$from" "$to"
ok 'nor in a later pass' [ "$(sent)" -lt 20000 ]
ok 'the sides agree' same_contents "$from" "$to"
is "$(dd if="$to/holes" bs=1 skip=900G count=1 status=none) $(($(du -sk "$to" | cut -f 1) < 2300))" 'y 1' \
	'the copy has the data, and the new hole'

fresh growing
early_pass "$from" "$to" 2000000 >"$work/pass" &
passing=$!
within 30 test -s "$to/balance"
truncate -s 1G "$from/balance"
wait "$passing"
copy_pass "$from" "$to" >/dev/null
ok 'a file that gains holes during a pass arrives' same_contents "$from" "$to"
ok 'with its holes' [ "$(du -sm "$to" | cut -f 1)" -lt 10 ]

# --- an rsync that writes a wrong byte

end_pid "$receiver_pid" 100
helper_start receiver --rsync "$BUILD/tool/wrong-rsync"
fresh wrong
ok 'rsync writes a wrong byte: the pass succeeds' copy_pass "$from" "$to"
isnt "$(cat "$to/balance")" 1024 'the byte is wrong'
is "$(digest_of "$to")" "$(digest_of "$from")" 'the metadata does not show it'
disagree 'rsync writes a wrong byte' balance
done_testing
