# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/lib/tap.sh sets the variables
# Runs the short form of a benchmark: a small size, with its checks of correctness and without its limits for times and
# sizes. NAME.t in this folder is the short form of tests/bench/NAME.
. tests/lib/tap.sh
. tests/lib/fixture.sh

# short_form WHAT VARIABLE=VALUE…: checks that the benchmark runs to its last line and finds no wrong result, and ends
# the test. WHAT states the results that the benchmark checks.
short_form() {
	bench=$(basename "$0" .t) what=$1
	shift
	run env NO_LIMITS=yes "$@" "tests/bench/$bench"
	exits 0 "$what"
	like "$out" "^$bench: [a-z0-9_]+=" 'the benchmark prints its figures' && diag "$(echo "$out" | tail -n 1)"
	done_testing
}
