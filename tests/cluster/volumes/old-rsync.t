#!/bin/sh
# test: long, 130 s; needs: old-rsync
# Runs trees.t with rsync 3.2.7 on each side.
#
# Each run has a tenth of TREES, and at least 3.
. tests/lib/tap.sh
. tests/lib/fixture.sh

old=$(realpath "$BUILD/old-rsync/rsync") && [ -x "$old" ] || bail "run: tests/setup/old-rsync $BUILD/old-rsync"
TREES=$((${TREES:-0} > 30 ? TREES / 10 : 3))
export TREES

trees() { # trees NAME SETTING…
	trees_name=$1
	shift
	if env "$@" tests/contain 3600 tests/program/ployz-volume/trees.t >"$work/output" 2>&1 && grep -q '^ok .*tree 1 ' "$work/output"; then
		pass "$trees_name"
	else
		fail "$trees_name" "$(grep -av '^ok' "$work/output" | head -n 40)"
	fi
}

trees 'rsync 3.2.7 sends' SENDER_RSYNC="$old"
trees 'rsync 3.2.7 receives' RECEIVER_RSYNC="$old"
done_testing
