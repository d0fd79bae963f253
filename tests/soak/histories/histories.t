#!/bin/sh
# test: soak, 700 s; uncontained: it contains each cluster itself
# Runs seeded random histories of the data verbs on machines with real engines, and prints the totals on the last
# line. README.md describes the files of this directory.
#
#   BUILD        the build directory
#   MINUTES      no pattern begins after this time (10); 0 runs one pattern
#   PREDICTIONS  in place of MINUTES, run until this many predictions, by default without other patterns
#   SEED         the seed of the first pattern; each further pattern has the next number
#   PATTERNS     only these patterns of Patterns.pm
#   SHOW         if set, the history of every pattern is printed
set -u
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

# The time that the last pattern may take. Each of its waits has a shorter limit.
OVERTIME_S=1800
# The time that a round may take for each of PREDICTIONS.
PREDICTION_S=1800

MINUTES=${MINUTES:-10}
PREDICTIONS=${PREDICTIONS:-0}
[ "$PREDICTIONS" = 0 ] || export PATTERNS="${PATTERNS:-prediction}"
SEED=${SEED:-$(($(date +%s) % 100000 * 1000))}
# The rounds append a line for each `pattern`, `op`, `refused`, `violation`, `prediction`, `trait`, `recovery` and predicted `copy`.
TALLY=$work/tally
: >"$TALLY"
export TALLY

count() {
	grep -c "^$1" "$TALLY"
}

harness_failed() {
	echo "violation harness: $1" | tee -a "$TALLY"
}

# Histories that fail before their prediction must not keep the run going.
is_over() {
	if [ "$PREDICTIONS" -gt 0 ]; then
		[ "$(count prediction)" -ge "$PREDICTIONS" ] || [ "$(count violation)" -ge "$PREDICTIONS" ]
	else
		[ "$(uptime_s)" -ge "$end_s" ]
	fi
}

# A round ends early when a pattern has used up its cluster, as by removing a machine, or the next one needs another.
run_rounds() {
	end_s=$(($(uptime_s) + MINUTES * 60))
	while :; do
		before=$(count pattern)
		left_s=$((end_s - $(uptime_s)))
		tests/contain $((MINUTES * 60 + PREDICTIONS * PREDICTION_S + OVERTIME_S)) \
			tests/soak/histories/round $((SEED + before)) "$left_s" >"$work/results" 2>&1 </dev/null &
		wait $!
		code=$?
		# The checks of a round are indented, because they are not in this test's plan.
		sed 's/^/    /' "$work/results"
		[ "$code" = 0 ] || { harness_failed "a round has ended with exit code $code" && return; }
		[ "$(count pattern)" -gt "$before" ] || { harness_failed 'a round has run no pattern' && return; }
		! is_over || return
	done
}

contained_track
if ! printf '%s %s %s\n' "$MINUTES" "$PREDICTIONS" "$SEED" | grep -Eqx '((0|[1-9][0-9]{0,4}) ){2}(0|[1-9][0-9]{0,11})'; then
	harness_failed "MINUTES, PREDICTIONS and SEED must be whole numbers, not '$MINUTES', '$PREDICTIONS' and '$SEED'"
elif ! perl tests/soak/histories/main.pl --check; then
	harness_failed 'cannot load the patterns'
else
	echo "histories: SEED=$SEED MINUTES=$MINUTES PREDICTIONS=$PREDICTIONS BUILD=$BUILD"
	run_rounds
fi

ops=$(count op) refused=$(count refused) violations=$(count violation)
sed -n 's/^copy /predicted copy: /p; s/^trait /predictions with: /p; /^recovery /p; s/^violation \([^:]*\).*/\1/p' "$TALLY" | sort | uniq -c
[ $((refused * 3)) -le "$ops" ] || echo 'histories: more than a third of the operations were refused'
[ "$violations" -eq 0 ] && [ "$ops" -gt 0 ] && [ $((refused * 3)) -le "$ops" ]
tap_result $? 'the histories have no violation'
echo 1..1
echo "histories: ops=$ops refused=$refused violations=$violations predictions=$(count prediction)"
[ "$tap_failed" -eq 0 ]
