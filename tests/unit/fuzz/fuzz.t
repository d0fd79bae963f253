#!/bin/sh
# test: long, 43 s; needs: fuzzers
# Runs every fuzz target with its committed corpus and for a few more seconds; see tests/unit/fuzz/run.
. tests/lib/tap.sh
. tests/lib/fixture.sh

start "$work/said" tests/unit/fuzz/run short
runner=$started
within 240 gone "$runner"
ok 'the targets come to their end' gone "$runner"
for source in tests/unit/fuzz/*.c; do
	target=$(basename "$source" .c)
	inputs=$(find "tests/unit/fuzz/corpus/$target" -type f | wc -l)
	executions=$(sed -n "s/^$target \([0-9]*\)$/\1/p" "$work/said")
	if [ "${executions:-0}" -gt "$inputs" ] && [ "$inputs" -gt 0 ]; then
		pass "$target: $inputs inputs of the tree, $executions executions"
	else
		fail "$target" "$(grep "^$target " "$work/said")
$(tail -n 25 "$BUILD/fuzz/log/$target" 2>&1)"
	fi
done
done_testing
