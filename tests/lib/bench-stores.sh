# A lab with fake engines and steady writers, for benchmarks of the store. Sourced first; the benchmark continues in its
# own namespaces.
. tests/lib/bench.sh
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"
lab_pid='' writer_runs=0 acked=0 lost=0
bench_machine

# stores_lab COUNT [VERSION]: a new lab, with the store on m1.
stores_lab() {
	set -- "$1" "${2:-${NATS_VERSION:-oldest}}"
	version=$(nats_version "$2") || bench_fail "cannot find the $2 nats-server; run tests/setup/nats-servers $BUILD/nats"
	PATH=$BUILD/nats/$version:$PATH
	[ -z "$lab_pid" ] || end_pid "$lab_pid" 60
	rm -rf "$lab"
	lab_start "$1" --engine fake --log-level "${LOG_LEVEL-6}"
	echo "$1 machines, nats-server $version"
}

credentials() { # credentials MACHINE USER
	echo "$lab/$1/etc/credentials/$2.conf"
}
# shop_on MACHINE: writes the next manifest to $work/shop.yaml.
shop_on() {
	number=$((number + 1))
	web_manifest shop 2 "w$number" >"$work/shop.yaml"
	echo "    placement: {machines: [$1]}" >>"$work/shop.yaml"
}

# writers MACHINE…: starts a writer on each machine that appends 20 times a second (tests/tool/writer.c).
writers() {
	writing=$* writer_runs=$((writer_runs + 1))
	rm -f "$work"/writer-*
	: >"$work/writing"
	for writer; do
		start "$work/writer-$writer" inside "$writer" writer "$(credentials "$writer" meshd)" \
			"ployz.v1.intent.invite.$writer-$writer_runs" 50 "$work/writing"
	done
	all_write
}
has_written() { # has_written MACHINE SINCE-MS
	tail -n 1 "$work/writer-$1" | awk -v since="$2" '$1 == "acked" && $2 > since { found = 1 } END { exit !found }'
}
all_write() {
	for writer in $writing; do
		within 60 has_written "$writer" "$(boot_ms)" || bench_fail "$writer cannot write: $(tail -n 1 "$work/writer-$writer")"
	done
}
# writers_end: stops the writers and adds their counts to $acked and $lost. Sets $gaps to each writer's longest time
# between two acknowledgements, and $gap to the maximum.
writers_end() {
	all_write
	rm "$work/writing"
	gaps=
	for writer in $writing; do
		within 60 grep -q '^lost ' "$work/writer-$writer" ||
			bench_fail "$writer cannot read its $(grep -c '^acked ' "$work/writer-$writer") entries: $(tail -n 3 "$work/writer-$writer")"
		acked=$((acked + $(grep -c '^acked ' "$work/writer-$writer")))
		lost=$((lost + $(field lost <"$work/writer-$writer")))
		gaps="$gaps${gaps:+ }$(awk '$1 == "acked" { if (last) print $3 - last; last = $3 }' "$work/writer-$writer" | percentile 100)"
	done
	gap=$(echo "$gaps" | tr ' ' '\n' | percentile 100)
}
