#!/bin/sh
# test: long, 32 s; needs: clients
# timerd starts a job at its due times, on one machine with a real engine.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

# shellcheck disable=SC2119 # the default options
cluster_with_images

runs() { # runs FILTER: applies the filter to the runs that have succeeded.
	ctl --json schedule show night/report | jq -c "[.runs[]? | select(.outcome == \"succeeded\")] | $1"
}
has_run_twice() {
	[ "$(runs length)" -ge 2 ]
}

cat >"$work/night.yaml" <<END
namespace: night
services:
  report: {image: "$image:v1", entrypoint: [/bin/busybox, echo, reported], schedule: {every: 10s}}
END
ctl deploy -f "$work/night.yaml" >"$work/out" 2>&1 || bail "$(cat "$work/out")"

ok 'the job runs twice by itself' within 90 has_run_twice || diag "$(ctl schedule show night/report 2>&1)"
is "$(runs 'map([.due_s % 10, .operator, .output]) | unique')" '[[0,null,"reported\n"]]' \
	'each run belongs to a due time, and has the output of the container'
is "$(runs 'map((.started | sub("\\..*"; "Z") | fromdate) >= .due_s) | all')" true 'none has started early'
done_testing
