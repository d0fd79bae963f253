#!/bin/sh
# test: long, 72 s; needs: clients
# Tests `volume export` and `volume import` on a real engine: what an archive keeps, and which archives are refused.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh

tree=$ENGINE_TMPDIR/tree # on a file system with extended attributes

describe() { # describe DIRECTORY
	cd "$1" && find . -printf '%p %y %U:%G %m %n %l %T@\n' | sort && find . -type f -exec cksum {} + | sort &&
		getfattr -Rhd -m '^(user|system)\.' -e hex . | paste -s | tr -s '\t' '\n' | sort
}

data_of() { # data_of NAMESPACE
	engine_api GET "/volumes/$(ctl volume ls "$1" -o wide | awk '$3 == "live" { print $NF }')" |
		sed 's/.*"Mountpoint":"\([^"]*\)".*/\1/'
}

has_tree() { # has_tree DIRECTORY
	(describe "$1") 2>&1 | diff "$work/expected" - >"$work/difference" || wrong "$1 differs: $(cat "$work/difference")"
}

mkdir -p "$tree/a directory" "$work/unpacked"
echo first >"$tree/journal"
head -c 300K /dev/urandom >"$tree/a directory/größe"
echo old >"$tree/$(printf 'latin\351')"
echo composed >"$tree/$(printf 'caf\303\251')"
echo decomposed >"$tree/$(printf 'cafe\314\201')"
ln -s "$(printf 'cafe\314\201')" "$tree/accent"
echo long >"$tree/$(printf '%0200d' 0)"
truncate -s 200M "$tree/holes"
ln "$tree/journal" "$tree/link"
ln -s /etc/passwd "$tree/outside"
mkfifo "$tree/fifo"
setfattr -n user.note -v text "$tree/journal"
setfacl -m u:77:r "$tree/holes"
chown 11:12 "$tree" "$tree/a directory"
chmod 2750 "$tree" "$tree/a directory"
(describe "$tree") >"$work/expected"
# shellcheck disable=SC2119 # it needs no option
cluster_with_images

succeeds volume import shop/data -f "$tree"
has_tree "$(data_of shop)"
[ "$(du -sm "$(data_of shop)" | cut -f 1)" -lt 10 ] || wrong 'the holes are filled'
case_result 'a directory is imported with owners, links, holes and attributes' "$work/out"

{ web_manifest shop 1 one && echo '    mounts: [{volume: data, target: /data}]' && echo 'volumes: {data: {}}'; } >"$work/shop.yaml"
succeeds deploy -f "$work/shop.yaml"
has_lines shop.test first
ctl volume export shop/data >"$work/data.tar" 2>"$work/out" || wrong "the export ends with $?"
rm -r "$tree" && mkdir "$tree"
tar -C "$tree" --acls --xattrs --numeric-owner -xpf "$work/data.tar" 2>>"$work/out" || wrong 'tar cannot read the export'
has_tree "$tree"
[ "$(ctl volume ls shop | grep -c ^shop/)" -eq 1 ] || wrong "the export leaves a copy: $(ctl volume ls shop)"
case_result 'a service starts on it, and tar reads its export' "$work/out"

for filter in cat gzip xz zstd; do
	"$filter" <"$work/data.tar" | ctl volume import "$filter/data" >"$work/out" 2>&1 || wrong "the import ends with $?"
	has_tree "$(data_of "$filter")"
	case_result "an export is imported from a pipe through $filter" "$work/out"
done

succeeds volume snapshot shop/data --name earlier
append shop.test second
[ "$(ctl volume export shop/data --snapshot earlier 2>"$work/out" | tar -xO ./journal ./link | xargs)" = first ] ||
	wrong 'the export is not that of the snapshot'
case_result 'a snapshot is exported' "$work/out"

ctl volume export shop/data >/dev/full 2>"$work/out" && wrong 'the export succeeds'
said 'No space left'
has_lines shop.test 'first second'
case_result 'an export that cannot be written fails' "$work/out"

slow_reader() {
	dd bs=1 count=1 status=none && sleep 45 && cat
}
head -c 64M /dev/urandom >"$(data_of shop)/large"
{ ctl volume export shop/data 2>"$work/out" || echo "the export ends with $?" >"$work/failed"; } | slow_reader |
	tar -xO ./large | cmp -s - "$(data_of shop)/large" || wrong 'the export differs'
[ ! -e "$work/failed" ] || wrong "$(cat "$work/failed")"
case_result 'an export waits for a slow reader' "$work/out"

refuses() { # refuses NAME REGEX: the archive is $work/bad.
	input=$work/bad is_refused 6 "$2" volume import bad/data
	[ ! -e "$work/escaped" ] || wrong 'a file was written outside the volume'
	case_result "$1 is refused" "$work/out"
}

echo text >"$work/unpacked/file"
archive() {
	tar -C "$work/unpacked" --absolute-names -cf "$work/bad" "$@"
}
head -c 100K "$work/data.tar" >"$work/bad" && refuses 'an archive that ends within a file' '[Tt]runcated'
archive file && truncate -s 1024 "$work/bad" && refuses 'an archive that ends between files' truncated
gzip <"$work/data.tar" | head -c -2000 >"$work/bad" && refuses 'a truncated gzip file' '[Tt]runcated'
for filter in gzip xz zstd; do
	"$filter" <"$work/data.tar" | perl -0777 -pe 'substr($_, length() / 2, 1) ^= "\1"' >"$work/bad"
	refuses "a $filter file with a wrong bit" 'cannot read the archive'
done
: >"$work/bad" && refuses 'an empty input' 'archive'
seq 1000 >"$work/bad" && refuses 'a text' 'archive'
archive --transform 's,^,../,' file && refuses 'a path with ..' "'\.\./file'"
archive --transform "s,.*,$work/escaped," file && refuses 'an absolute path' 'escaped.*absolute'
ln -s "$work" "$work/unpacked/link"
archive --transform 's,^file$,link/escaped,' link file && refuses 'a path through a symbolic link' 'link/escaped'

input=$work/data.tar is_refused 6 'shop/data' volume import shop/data
is_refused 2 'nothing' volume import bad/data -f "$work/nothing"
is_refused 1 'nothing' volume export shop/data --snapshot nothing
has_lines shop.test 'first second'
case_result 'a volume that exists, a missing file and an unknown snapshot are refused' "$work/out"
done_testing
