# Functions for a benchmark that runs a long test and limits the times that it reports. The test itself has no such limit,
# so that it can run beside others.
. tests/lib/bench.sh
. tests/lib/fixture.sh

# bench_test FILE: makes what the test needs, runs it with BENCHMARK=yes, and fails the benchmark unless it passes.
bench_test() {
	bench_machine
	{
		BENCHMARK=yes SHOW=1 tests/run --prepare "$1"
		echo $? >"$work/code"
	} | tee "$work/test.log"
	[ "$(cat "$work/code")" = 0 ] || bench_miss "$1 has failed"
}

# limit_figure KEY [LIMIT]: limits the highest N of the test's lines `# figure KEY=N`, and adds it to $figures.
limit_figure() {
	highest=$(sed -n "s/^ *# figure $1=//p" "$work/test.log" | percentile 100)
	[ -n "$highest" ] || bench_fail "cannot measure $1: the test has not reported it"
	[ $# -eq 1 ] || at_most "$1" "$highest" "$2"
	figures="${figures-} $1=$highest"
}
