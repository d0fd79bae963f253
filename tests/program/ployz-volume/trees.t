#!/bin/sh
# test: long, 86 s
# Copies random trees in several passes, with changes between and during the passes, and compares the copies.
#
# TREES is the number of trees, and SEED the seed of the first. Each tree is one check, whose name begins with "tree".
# SENDER_RSYNC and RECEIVER_RSYNC name other programs.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh

seeds=$(seq "${SEED:-1}" $((${SEED:-1} + ${TREES:-6} - 1)))
outside=$disk/outside

RSYNC=${SENDER_RSYNC-} helper_start sender
RSYNC=${RECEIVER_RSYNC-} helper_start receiver
mkdir "$outside"
"$BUILD/tool/volume-tree" "$outside" 0 100 none
cp -a "$outside" "$disk/outside-before"

# change SEED ROUND STEPS
change() {
	"$BUILD/tool/volume-tree" "$disk/from$1" $(($1 * 10 + $2)) "$3" "$outside"
}

copied() {
	copy_pass "$disk/from$1" "$disk/to$1" && same_trees "$disk/from$1" "$disk/to$1" || return
	same_contents "$disk/from$1" "$disk/to$1"
}

copied_early() {
	early_pass "$disk/from$1" "$disk/to$1"
}

# A new copy, which knows nothing of the earlier passes, takes over their files.
continued() (
	rm "$disk/sender-state/from$1" "$disk/sender-state/from$1.blocks" "$disk/receiver-state/to$1.blocks"
	pass_partial=true copied "$1"
)

# tar leaves out sockets, and stores each name of a device or a FIFO as a file of its own.
archived() {
	find "$disk/from$1" '(' -type s -o -type b,c,p -links +1 ')' -delete
	mkdir "$disk/unpacked$1"
	"$BUILD/tool/volume-job" "$sender" "{\"kind\":\"export\",\"path\":\"$disk/from$1\"}" \
		"$receiver" "{\"kind\":\"import\",\"path\":\"$disk/unpacked$1\"}" &&
		same_trees "$disk/from$1" "$disk/unpacked$1"
}

extracted_by_tar() {
	mkdir "$disk/plain$1"
	"$BUILD/tool/volume-job" "$sender" "{\"kind\":\"export\",\"path\":\"$disk/from$1\"}" "$disk/archive" &&
		tar -xf "$disk/archive" -C "$disk/plain$1" --numeric-owner --acls --xattrs --xattrs-include='*' &&
		same_trees "$disk/from$1" "$disk/plain$1"
}

# The receiver has no volume, so the sender fails after it has listed the changes.
pass_fails() {
	! copy_pass "$disk/from$1" "$disk/none"
}

copied_while_changing() {
	"$BUILD/tool/volume-tree" "$disk/from$1" "$1" 1000000000 "$outside" &
	changing=$!
	copied_early "$1"
	changing_code=$?
	kill "$changing"
	wait "$changing"
	return "$changing_code"
}

# each FUNCTION [ARGUMENT…]: runs the function for each tree that has not failed, and keeps the output of a failure.
each() {
	each_function=$1
	shift
	for seed in $seeds; do
		[ -e "$work/failed$seed" ] || "$each_function" "$seed" "$@" >"$work/output" 2>&1 ||
			{ echo "$each_function, after round $round:" && cat "$work/output"; } >"$work/failed$seed"
	done
}

for seed in $seeds; do
	mkdir "$disk/from$seed" "$disk/to$seed"
done
round=1
each change $round 400
let_age
each copied
round=2
each change $round 40
let_age
each copied
round=3
each change $round 40
let_age
each pass_fails
round=4
each change $round 10
each copied
round=5
each copied_while_changing
each copied
round=6
each change $round 40
each copied_early
round=7
each change $round 10
each copied
round=8
each change $round 200 && each continued
each archived
each extracted_by_tar

for seed in $seeds; do
	if [ -e "$work/failed$seed" ]; then
		fail "tree $seed arrives identical" "$(grep -v '"state":"running"' "$work/failed$seed" | head -n 30 | cut -c 1-400)"
	else
		pass "tree $seed arrives identical"
	fi
done

# Changes that rsync alone does not copy.
mkdir -p "$disk/from-odd/sticky" "$disk/to-odd"
mknod "$disk/from-odd/device" c 1 3
install -m 4750 /dev/null "$disk/from-odd/setuid"
setfacl -m u:1001:r,g::rx,m::rx "$disk/from-odd"
chmod +t "$disk/from-odd"
ok 'a sticky top directory keeps its ACL' copied -odd
rm "$disk/from-odd/device"
mknod "$disk/from-odd/device" b 1 3
mkdir "$disk/from-odd/new"
for name in sticky setuid new; do
	setfacl -m u:1001:r,g::rx,m::rx "$disk/from-odd/$name"
	chmod u-s,+t "$disk/from-odd/$name"
done
ok 'a device changes its type, and ACLs change with the special bits' copied -odd

# The order of an archive separates the files from their directories.
mkdir -p "$disk/from-aged/a/empty" "$disk/from-aged/b/links" "$disk/from-aged/c/only/empty"
(
	cd "$disk/from-aged" || exit
	truncate -s 16M a/sparse
	touch -- '-T' 'back\nslash' "$(printf 'line\nend\377')"
	touch -d 2001-01-01 b/first
	touch -d 2002-01-01 a/second
	touch -d 2003-01-01 b/third
	ln b/third c/linked
	for directory in . b b/links c/only; do
		ln -s /absolute "$directory/late"
		ln -s relative "$directory/early"
	done
	setfacl -m u:1001:rwx,d:u:1001:r a b c/only
	for mode in 700 755; do
		install -D /dev/null "$mode/file"
		chmod "$mode" "$mode"
	done
	setfacl -m d:u:1001:r . 700 755
	chmod 2550 b
	find . -type d -exec touch -d 2004-01-01 {} +
)
ok 'an import restores the directories' archived -aged
ok 'so does tar' extracted_by_tar -aged
is "$(tar -tf "$disk/archive" | grep -v '/$' | sed -n 1,4p | xargs)" './b/first ./a/second ./b/third ./c/linked' 'the oldest files come first'
ok 'holes stay holes' [ "$(du -ck "$disk"/*-aged/a/sparse | sed -n '$s/\t.*//p')" -lt 1024 ]

ok 'the directory to which links point is unchanged' same_trees "$disk/outside-before" "$outside"
done_testing
