#!/bin/sh
# test: gate, 5 s
# The table of docs/performance.md is the one that `make bench-all` prints for the recorded figures. make is faked, so
# nothing is measured. A benchmark that checks correctness has a short form.
. tests/lib/tap.sh
. tests/lib/fixture.sh

mkdir "$work/bin"
cat >"$work/bin/make" <<'END'
#!/bin/sh
name=${2#bench-}
[ "$name" != "${BROKEN-}" ] || { echo 'missed: lost is 1, and 0 is allowed' && exit 1; }
sed -n "s/^$name${MACHINES:+:$MACHINES} /$name: /p" tests/bench/figures.txt
END
chmod +x "$work/bin/make"
bench_all() {
	env -u MACHINES -u BENCHES PATH="$work/bin:$PATH" BUILD="$work" "$@" tests/bench/all
}

run bench_all
exits 0 'every benchmark has the figures that its rows need'
is "$(printf '%s\n' "$out" | grep '^|')" "$(sed '/^## Beside Nomad and Swarm/,$d' docs/performance.md | grep '^|')" \
	'docs/performance.md begins with these tables'
is "$(sed -n 's/^\([a-z][a-z-]*\) .*/\1/p' "$work/bench/figures.txt" | while read -r bench; do
	grep -q "| \`make bench-$bench\` |" docs/performance.md || echo "$bench"
done)" '' 'every benchmark has a row'

run bench_all BENCHES='stream failover' BROKEN=failover
exits 1 'a benchmark that fails makes the run fail'
like "$out" '\| \*\*no result\*\* \|.*bench-failover' 'its rows have no result'
like "$err" 'missed: lost is 1' 'the limit that it has missed is printed'
unlike "$out" 'bench-deploy|Deploys' 'a benchmark that has not run is left out'

echo 'stream overlay_mbit=400 containers_mbit=356 ratio=0.89' >"$work/slow"
like "$(perl tests/bench/table.pl "$work/slow")" '356 Mbit/s .* \*\*missed\*\*' 'a figure below its limit is marked'

# --- short forms

# These check only what their measurement needs, such as the success of a command.
ONLY_MEASURE='all deploy describe dns exec footprint overhead reach release rivals ship status stream wan'
# tests/program/ployzctl/compose-limits.t and tests/cluster/mesh/mesh-fleet.t make the checks of these.
CHECKED_ELSEWHERE='compose fleet'
# These run a long test, which has the checks.
RUN_A_TEST='blog demo desk page versus'
# shellcheck disable=SC2086 # lists of names
is "$({ printf '%s\n' $ONLY_MEASURE $CHECKED_ELSEWHERE $RUN_A_TEST && basename -s .t tests/cluster/bench/*.t; } | sort | xargs)" \
	"$(find tests/bench -type f ! -name '*.*' -printf '%f\n' | sort | xargs)" \
	'each benchmark has a short form in tests/cluster/bench, or is listed here as needing none'

short_run() { # short_run CHECKS: runs the checks as a benchmark does in its short form.
	run env NO_LIMITS=yes sh -c ". tests/lib/bench.sh; $1; bench_end figures"
}
short_run 'at_most ms 2 1; at_least rate 1 2; expect_none lost 0'
exits 0 'a short form ignores the limits'
short_run 'expect_none lost 1'
exits 1 'it fails for a wrong result'
run env -u NO_LIMITS sh -c '. tests/lib/bench.sh; at_most ms 2 1; at_least rate 1 2; bench_end figures'
is "$code $(echo "$out" | grep -c '^missed: ')" '1 2' 'a whole run fails for its limits'

# --- benchmarks that run a test

# timed_run CODE FIGURE…: runs a benchmark with a limit of 10 ms, whose test reports these figures and ends with CODE.
timed_run() {
	cat >"$work/timed.t" <<-END
		#!/bin/sh
		echo 1..1
		echo "ok 1 - BENCHMARK is \$BENCHMARK"
		$(shift && for figure; do echo "echo '# figure $figure'"; done)
		exit $1
	END
	chmod +x "$work/timed.t"
	printf '#!/bin/sh\n' >"$work/bin/make"
	# shellcheck disable=SC2016 # the benchmark expands them
	run env -u NO_LIMITS PATH="$work/bin:$PATH" BUILD="$work" sh -c \
		'. tests/lib/bench-test.sh; bench_test "$1"; limit_figure ms 10; bench_end "timed:$figures"' sh "$work/timed.t"
}
timed_run 0 ms=9 ms=10 other_ms=11
is "$code $(echo "$out" | tail -n 1)" '0 timed: ms=10' 'a benchmark prints the highest figure of its test' || diag "$out$err"
like "$out" 'BENCHMARK is yes' 'the test knows that it is measured'
timed_run 0 ms=11 ms=9
is "$code $(echo "$out" | grep '^missed: ')" '1 missed: ms is 11, and 10 is allowed' 'a figure above the limit fails it'
timed_run 0 other_ms=9
is "$code $err" '1 cannot measure ms: the test has not reported it' 'so does a missing figure'
timed_run 1 ms=9
is "$code $(echo "$out" | grep '^missed: ')" "1 missed: $work/timed.t has failed" 'and a test that fails'
done_testing
