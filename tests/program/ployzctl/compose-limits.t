#!/bin/sh
# test: gate, 4 s
# A project that expands without bound is refused with the reason. tests/bench/compose measures the time and memory.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/cluster/compose/hostile.sh

for kind in $HOSTILE; do
	hostile_project "$kind"
	run ployzctl convert -f "$project/compose.yaml"
	like "$code $(echo "$err" | tr '\n' ' ')" '^2 .*(MiB|too large|too deeply|makes a cycle)' "$kind"
done
done_testing
