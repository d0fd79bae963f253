# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/lib/fixture.sh sets $work
# Runs ployz-volume, sends it jobs, and compares trees with other tools. Sourced after tests/lib/fixture.sh, in a test
# that has its own namespaces. RSYNC names another rsync program.

# Volumes must be on a disk.
disk=${ENGINE_TMPDIR:?}
sender=$work/sender.sock receiver=$work/receiver.sock

# helper_start NAME [OPTION…]: starts a helper on $work/NAME.sock, and sets $started.
helper_start() {
	helper_name=$1
	shift
	rm -f "$work/$helper_name.sock"
	start "$work/$helper_name.log" "$BUILD/bin/ployz-volume" --listen "$work/$helper_name.sock" \
		--state "$disk/$helper_name-state" --rsync "${RSYNC:-/usr/bin/rsync}" "$@"
	within 30 helper_listens "$work/$helper_name.sock"
}

helper_listens() {
	ss -Hlx | grep -qF "$1 "
}

# job KIND [PATH [MORE-JSON]]: sends one job, and prints the answers.
job() {
	"$BUILD/tool/volume-job" "$sender" "{\"kind\":\"$1\"${2:+,\"path\":\"$2\"}${3:+,$3}}"
}

# copy_pass FROM TO [RATE]: makes a final pass, and prints the answers of the sender (1) and the receiver (2).
copy_pass() {
	"$BUILD/tool/volume-job" "$sender" \
		"{\"kind\":\"send\",\"path\":\"$1\",\"listing\":\"${1##*/}\",\"rate\":${3:-0},\"final\":${pass_final:-true}}" \
		"$receiver" "{\"kind\":\"receive\",\"path\":\"$2\",\"listing\":\"${2##*/}\",\"partial\":${pass_partial:-false}}"
}

# early_pass FROM TO [RATE]: the same for a pass that another one follows.
early_pass() (
	pass_final=false
	copy_pass "$@"
)

# confirmation SOCKET DIR: prints the answer with which that side would confirm the passes.
confirmation() {
	"$BUILD/tool/volume-job" "$1" "{\"kind\":\"digest\",\"path\":\"$2\",\"listing\":\"${2##*/}\"}" | tail -n 1
}

contents_of() { # contents_of SOCKET DIR
	confirmation "$1" "$2" | sed -n 's/.*"contents":"\([0-9a-f]*\)".*/\1/p' | grep .
}

# same_contents FROM TO: whether both sides compute the same digest of the bytes.
same_contents() {
	[ "$(contents_of "$sender" "$1")" = "$(contents_of "$receiver" "$2" || echo none)" ]
}

digest_of() {
	job digest "$1" | sed -n 's/.*"digest":"\([0-9a-f]*\)".*/\1/p' | grep .
}

# Waits until the helper no longer sends the existing files merely because they have just changed.
let_age() {
	sleep 3.1
}

# describe DIR: prints the metadata and the groups of hard links.
describe() (
	cd "$1" || exit
	export LC_ALL=C
	find . -printf '%p %y %m %U:%G %T@ %l\0' | sort -z | tr '\0' '\n'
	find . -type f -printf '%p %s\0' | sort -z | tr '\0' '\n'
	find . -type b,c -print0 | sort -z | xargs -0r stat -c '%n %t:%T'
	find . -print0 | sort -z | xargs -0 getfattr -h -d -e hex -m '^(user\.|system\.posix_acl|security\.capability)'
	find . ! -type d -printf '%p\t%i\0' | sort -z |
		perl -0 -ne '/(.*)\t(\d+)/s; print "$1 is ", $first{$2} //= $1, "\n"'
)

# same_bytes FROM TO: compares each file with cmp. The paths stay relative, because some are nearly as long as allowed.
same_bytes() (
	cd "$1" || exit
	# shellcheck disable=SC2016 # for the inner shell
	find . -type f -size +0 -exec sh -c 'for file; do (cd "$0" && cmp - "$file") <"$file" || exit; done' "$2" {} +
)

# same_trees FROM TO: whether the trees and their digests are equal; prints the differences.
same_trees() {
	same_bytes "$1" "$2" && describe "$1" >"$work/from.txt" && describe "$2" >"$work/to.txt" &&
		diff -a "$work/from.txt" "$work/to.txt" && [ "$(digest_of "$1")" = "$(digest_of "$2" || echo none)" ]
}
