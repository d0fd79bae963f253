#!/bin/sh
# test: gate, 6 s
# Tests the undo files that lead back to earlier states of a tree, and the stamp of an unchanged one.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/volume-helper.sh

STATES=${STATES:-8}
helper_start sender
states=$disk/states undos=$disk/sender-state/undo.shop.data
mkdir -p "$states/1" "$disk/outside" "$disk/quiet"
echo text >"$disk/quiet/file"

field() { # field KEY: prints that text of the last answer on the input.
	tail -n 1 | sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p"
}

# digests DIRECTORY: prints both digests, and leaves the sums in a listing with the directory's name.
digests() {
	job digest "$1" "\"seed\":\"abc\",\"listing\":\"sums-${1##*/}\"" >"$work/answer"
	echo "$(field digest <"$work/answer") $(field contents <"$work/answer")"
}

make_undo() { # make_undo OLDER NEWER [MORE-JSON]
	job undo-make "$states/$1" "\"source\":\"$states/$2\",\"name\":\"shop.data\",\"output\":\"$1-$2\"${3:+,$3}"
}

list() { # list NAME…: prints a JSON list.
	printf '"%s",' "$@" | sed 's/^/[/; s/,$/]/'
}

chain() { # chain OLDER NEWER: prints the names that lead from one to the other.
	for at in $(seq $(($2 - 1)) -1 "$1"); do
		echo "$at-$((at + 1))"
	done
}

rebuild() { # rebuild NEWEST UNDO…: fills $disk/rebuilt.
	rm -rf "$disk/rebuilt"
	mkdir "$disk/rebuilt"
	rebuild_from=$states/$1
	shift
	job rebuild "$disk/rebuilt" \
		"\"source\":\"$rebuild_from\",\"name\":\"shop.data\",\"seed\":\"abc\"${1:+,\"undos\":$(list "$@")}"
}

# rebuilds STATE NEWEST UNDO…: the result equals that state, and has the digests that it had.
rebuilds() {
	wanted=$1
	shift
	rebuild "$@" >"$work/answer" && same_trees "$states/$wanted" "$disk/rebuilt" &&
		[ "$(field digest <"$work/answer") $(field contents <"$work/answer")" = "$(cat "$work/digests-$wanted")" ]
}

# --- random trees; every second state has no sums

for state in $(seq "$STATES"); do
	[ "$state" -eq 1 ] || cp -a "$states/$((state - 1))" "$states/$state"
	"$BUILD/tool/volume-tree" "$states/$state" "$((${SEED:-0} + state))" "$((state == 1 ? 200 : 40))" "$disk/outside"
	digests "$states/$state" >"$work/digests-$state"
	[ $((state % 3)) -ne 0 ] || job forget '' "\"listing\":\"sums-$state\"" >/dev/null
	[ "$state" -eq 1 ] ||
		make_undo $((state - 1)) "$state" "\"listing\":\"sums-$((state - 1))\",\"source_listing\":\"sums-$state\"" >"$work/answer" ||
		bail "no undo file: $(cat "$work/answer")"
done
is "$(digests "$states/$STATES")" "$(cat "$work/digests-$STATES")" 'making an undo file changes no state'
for state in $(seq "$STATES"); do
	# shellcheck disable=SC2046 # a list of names
	ok "state $state is rebuilt" rebuilds "$state" "$STATES" $(chain "$state" "$STATES")
done

# shellcheck disable=SC2046 # a list of names
job undo-merge '' "\"name\":\"shop.data\",\"output\":\"2-6\",\"undos\":$(list $(chain 2 6))" >/dev/null
job undo-merge '' "\"name\":\"shop.data\",\"output\":\"1-7\",\"undos\":$(list 6-7 2-6 1-2)" >/dev/null
ok 'a merged file leads to the same state' rebuilds 2 6 2-6
ok '  also between others' rebuilds 1 7 6-7 2-6 1-2
ok '  and after another merge' rebuilds 1 7 1-7
job undo-tidy '' '"name":"shop.data","undos":["1-7","7-8"]' >/dev/null
is "$(cd "$undos" && echo *)" '1-7 7-8' 'the files that are not named are removed'

# --- damage

size=$(stat -c %s "$undos/1-7")
cp "$undos/1-7" "$work/intact"
for offset in 0 8 30 $((size / 2)) $((size - 1)); do
	perl -e 'open my $f, "+<", shift or die; seek $f, $ARGV[0], 0; read $f, my $b, 1; seek $f, $ARGV[0], 0; print $f $b ^ "\x10"' \
		"$undos/1-7" "$offset"
	is "$(rebuild 8 7-8 1-7 | field damaged)" 1-7 "a changed byte at offset $offset is noticed"
	cp "$work/intact" "$undos/1-7"
done
truncate -s -24 "$undos/1-7"
is "$(rebuild 8 7-8 1-7 | field damaged)" 1-7 'so is a missing end'
rm "$undos/1-7"
is "$(rebuild 8 7-8 1-7 | field damaged)" 1-7 'and a missing file'

# --- costs

mkdir "$states/20"
head -c 16M /dev/urandom >"$states/20/table"
truncate -s 100G "$states/20/sparse"
cp -a "$states/20" "$states/21"
for block in 3 700 701 2000; do
	dd if=/dev/urandom of="$states/21/table" bs=8K count=1 seek=$block conv=notrunc status=none
done
make_undo 20 21 >/dev/null
is "$(($(stat -c %s "$undos/20-21") / 8192))" 4 'only the changed blocks are stored'
like "$(make_undo 21 20 '"quota":20000')" 'exceed `history-budget`' 'a file above its limit is refused'
is "$(cd "$undos" && echo 21*)" '21*' '  and leaves nothing'
job undo-tidy '' '"name":"shop.data"' >/dev/null
ok 'the directory goes with the last file' test ! -e "$undos"

# --- stamps

stamp() { # stamp [BOOT]
	job stamp "$disk/quiet" "\"name\":\"${1:-boot}\"" | field digest
}
has_stamp() {
	[ -n "$(stamp)" ]
}
within 30 has_stamp
first=$(stamp)
is "$(stamp)" "$first" 'an unchanged tree keeps its stamp'
ok '  until the next boot' test "$(stamp other)" != "$first"
touch -r "$disk/quiet/file" "$work/time"
echo next >"$disk/quiet/file"
touch -r "$work/time" "$disk/quiet/file"
is "$(stamp)" '' 'a tree that has just been written has none'
within 30 has_stamp
ok '  and later another one, although its size and mtime are the same' test "$(stamp)" != "$first"
done_testing
