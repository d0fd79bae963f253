#!/bin/sh
# test: gate, 44 s
# Interrupts passes in every way. Both jobs must fail, no rsync may stay, and the next pass must lose nothing.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh

helper_start sender
sender_pid=$started
helper_start receiver
receiver_pid=$started
from=$disk/from to=$disk/to
mkdir "$from" "$to"

# below PID DEPTH: prints a descendant of a helper: its job (1), the working process (2) or rsync (3).
below() {
	[ "$2" -gt 0 ] || { echo "$1" && return; }
	below "$(pgrep -o -P "$1")" $(($2 - 1))
}

# The test has its own pid namespace.
no_rsync() {
	! pgrep -x rsync
}

# Starts a pass that takes minutes, and waits until it has created a file that the source then loses.
slow_pass() {
	head -c 8M /dev/urandom >"$from/large"
	echo short-lived >"$from/early"
	copy_pass "$from" "$to" 50000 >"$work/pass" &
	passing=$!
	within 30 test -e "$to/early"
	rm "$from/early"
}

# Like slow_pass, but the time goes to rsync, which sends the long targets of new symbolic links.
slow_rsync() {
	rm -rf "$from/large" "$from/links"
	mkdir "$from/links"
	perl -e 'symlink(join("", map { ("a" .. "z")[rand 26] } 1 .. 1000), "$ARGV[0]/$_") or die for 1 .. 2000' "$from/links"
	echo short-lived >"$from/early"
	copy_pass "$from" "$to" 20000 >"$work/pass" &
	passing=$!
	within 30 rsync_runs || bail 'rsync does not begin'
	test -e "$to/early" || bail 'the pass has not created the file'
	rm "$from/early"
}

# Whether both sides run rsync, and the receiver has entered its chroot.
rsync_runs() {
	[ "$(pgrep -cx rsync)" -ge 2 ] && [ -d "/proc/$(below "$receiver_pid" 3)/root/volume" ]
}

# recovers NAME: checks the end of the slow pass, and the pass after it.
recovers() {
	wait $passing
	is "$(grep -v '"running"' "$work/pass" | sed 's/{"state":"failed".*/ended/; s/closed/ended/' | sort | xargs)" \
		"${2-1 ended 2 ended}" "$1: no job succeeds"
	ok "$1: no rsync stays" within 30 no_rsync
	ok "$1: the next pass succeeds" copy_pass "$from" "$to"
	ok "$1: and loses nothing" same_trees "$from" "$to"
}

# --- the sandbox

slow_rsync
# confined NAME PID CAPABILITIES ACCESS
confined() {
	is "$(sed -n 's/^\(CapBnd\|NoNewPrivs\):\t0*//p' "/proc/$2/status" | xargs)" "$3 1" "the $1 has few capabilities"
	is "$(sed -n 's/:.*//p' "/proc/$2/net/dev" | xargs -n 1 | grep -cvx 'lo\|sit0\|tunl0\|ip6tnl0')" 0 'and no network'
	isnt "$(readlink "/proc/$2/ns/net")" "$(readlink /proc/self/ns/net)" 'not even that of the machine'
	like "$(cat "/proc/$2/mounts")" "/volume [^ ]* $4,nosuid,nodev,noexec,.*nosymfollow" 'the kernel follows no link in its volume'
}
confined sender "$(below "$sender_pid" 3)" 2 ro
confined receiver "$(below "$receiver_pid" 3)" 880400db rw
is "$(cut -d ' ' -f 2 "/proc/$(below "$sender_pid" 3)/mounts" | sort | xargs)" '/ /dev/null /main/volume /rsync /usr' \
	'rsync sees nothing else'

# --- processes that are killed

kill "$(child_of $passing volume-job)"
recovers 'agentd closes both connections of rsync' ''
slow_pass
kill "$(child_of $passing volume-job)"
recovers 'agentd closes both connections' ''

for side in sender receiver; do
	for depth in 1 2 3; do
		if [ "$depth" = 3 ]; then slow_rsync; else slow_pass; fi
		[ "$side" = sender ] && helper=$sender_pid || helper=$receiver_pid
		kill -KILL "$(below "$helper" $depth)"
		recovers "process $depth of the $side is killed"
	done
done

rm -r "$from/links"
slow_pass
kill -KILL "$receiver_pid"
helper_start receiver
recovers 'the listening process is killed'

# --- the link

slow_pass
begun=$(uptime_s)
ip link set lo down
within 60 gone $passing
ok 'a dead link ends both jobs within 25 s' [ $(($(uptime_s) - begun)) -le 25 ]
ip link set lo up
is "$(grep -c 'has been silent for.*ployzctl doctor' "$work/pass")" 2 'with the reason and a next step'
recovers 'a dead link'

# --- the disks

small=$work/small
mkdir "$small"
mount -t tmpfs -o size=1M tmpfs "$small"
at_end "umount $small"
job forget '' '"listing":"from"' >/dev/null
run copy_pass "$from" "$small"
is "$(echo "$out" | grep -c '"failed".*the disk of the new copy is full.*free up space')" 2 'both sides name a full disk' ||
	diag "$out"
mount -o remount,size=20M,nr_inodes=5 "$small"
mkdir "$from/1" "$from/2" "$from/3" "$from/4" "$from/5"
run copy_pass "$from" "$small"
is "$(echo "$out" | grep -c '"failed".*the disk of the new copy is full')" 2 'and one without free inodes' || diag "$out"
mount -o remount,nr_inodes=100 "$small"
ok 'the pass succeeds when there is room' copy_pass "$from" "$small"
ok 'and loses nothing' same_trees "$from" "$small"

# --- a listed file that becomes a FIFO before rsync opens it

mkdir "$disk/fifo" "$disk/fifo-copy"
echo first >"$disk/fifo/a"
head -c 24M /dev/urandom >"$disk/fifo/b"
echo last >"$disk/fifo/c"
copy_pass "$disk/fifo" "$disk/fifo-copy" 6000000 >"$work/pass" &
passing=$!
within 30 test -e "$disk/fifo-copy/a"
rm "$disk/fifo/c"
mkfifo "$disk/fifo/c"
ok 'a file becomes a FIFO: the pass ends' within 60 gone $passing
wait $passing
is $? 0 'a file becomes a FIFO: and succeeds'
ok 'a file becomes a FIFO: the next pass succeeds' copy_pass "$disk/fifo" "$disk/fifo-copy"
ok 'a file becomes a FIFO: and loses nothing' same_trees "$disk/fifo" "$disk/fifo-copy"

# --- rsync gives up because the volume changes

has_grown() {
	[ "$(stat -c %s "$1")" -gt $((600 * 1024)) ]
}

# The file grows after its blocks were listed, so rsync sends its new end. It reads the file again after that has become shorter.
mkdir "$disk/linked" "$disk/linked-copy"
head -c 600K /dev/urandom >"$disk/linked/file"
ln "$disk/linked/file" "$disk/linked/other"
early_pass "$disk/linked" "$disk/linked-copy" 300000 >"$work/pass" &
passing=$!
within 30 test -s "$disk/linked-copy/file" || bail 'the pass does not begin'
head -c 2M /dev/urandom >>"$disk/linked/file"
within 30 has_grown "$disk/linked-copy/file" || bail 'rsync does not send the new end'
truncate -s 1000 "$disk/linked/file"
wait $passing
like "$(grep -v '"running"' "$work/pass")" '^1 .*"done".*"ended_early":true' 'a file with two names shrinks: the sender succeeds, and reports its early end'
# A race between the two processes of the receiving rsync chooses its exit code. leased accepts both (tests/unit/leased/moves.c).
ok 'a file with two names shrinks: the receiver succeeds, or sees only the end of the stream' \
	grep -Eq '^2 .*("done"|code 12: rsync: connection unexpectedly closed)' "$work/pass"
ok 'a file with two names shrinks: the next pass succeeds' copy_pass "$disk/linked" "$disk/linked-copy"
ok 'a file with two names shrinks: and loses nothing' same_trees "$disk/linked" "$disk/linked-copy"

# A real race hits only some passes. While the volume has the file `race`, this program copies nothing and ends as rsync does then.
cat >"$disk/racing-rsync" <<'END'
#!/usr/bin/dash
[ -e /main/volume/race ] || exec /usr/bin/rsync "$@"
/usr/bin/rsync "$@" </dev/null
echo 'ABORTING due to invalid path from sender: volume/dir/file' >&2
exit 2
END
chmod +x "$disk/racing-rsync"
RSYNC=$disk/racing-rsync helper_start racing
sender=$work/racing.sock
mkdir -p "$disk/racy/dir" "$disk/racy-copy"
ln -s target "$disk/racy/dir/link"
touch "$disk/racy/race"
let_age
run copy_pass "$disk/racy" "$disk/racy-copy"
like "$out" '"failed".*a directory of the volume changed' 'rsync gives up: a final pass fails'
run early_pass "$disk/racy" "$disk/racy-copy"
exits 0 'rsync gives up: an early pass succeeds'
like "$out" '^1 .*"ended_early":true' 'rsync gives up: and reports its early end'
ok 'rsync gives up: although the copy is incomplete' test ! -L "$disk/racy-copy/dir/link"
rm "$disk/racy/race"
ok 'rsync gives up: the next pass succeeds' copy_pass "$disk/racy" "$disk/racy-copy"
ok 'rsync gives up: and loses nothing' same_trees "$disk/racy" "$disk/racy-copy"

sed 's, </dev/null,,' "$disk/racing-rsync" >"$disk/receiving-rsync"
chmod +x "$disk/receiving-rsync"
RSYNC=$disk/receiving-rsync helper_start receiving
sender=$work/sender.sock receiver=$work/receiving.sock
echo data | tee "$disk/racy/race" >"$disk/racy-copy/race"
run early_pass "$disk/racy" "$disk/racy-copy"
like "$out" '^2 .*"done".*"ended_early":true' 'the receiver gives up: it reports an early end'
run copy_pass "$disk/racy" "$disk/racy-copy"
like "$out" '^2 .*"failed".*a directory of the volume changed' 'the receiver gives up: it fails a final pass'

mkdir "$disk/many" "$disk/few-inodes"
(cd "$disk/many" && seq 90 | xargs touch)
import_many() { # import_many CLAIM
	mount -t tmpfs -o nr_inodes=100 few "$disk/few-inodes"
	run "$BUILD/tool/volume-job" "$sender" "{\"kind\":\"export\",\"path\":\"$disk/many\"}" \
		"$receiver" "{\"kind\":\"import\",\"path\":\"$disk/few-inodes\",\"claim\":\"$1\"}"
	umount "$disk/few-inodes"
}
import_many ordinary
like "$out" '^2 .*"failed".*too many files: after 7[0-9] of them' 'an import leaves the reserve of inodes'
import_many recovery
exits 0 'unless it is a recovery'
done_testing
