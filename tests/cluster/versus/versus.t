#!/bin/sh
# test: long, 800 s; needs: compose versus-images; uncontained: it contains each side itself
# Takes each project in this folder through releases, restarts and a reboot, while a visitor sends requests.
# tests/cluster/versus/side has the steps. Ployz is worse than it may be in a step if
#
# - its command fails, except for a broken release, or
# - it does not serve the right release with all acknowledged data afterwards, without a further command.
#
# With BENCHMARK=yes, which tests/bench/versus sets, Compose takes the same steps side by side. Ployz is then also worse if it
# fails more than two requests more than Compose, or if the site answers late after a command.
#
# A project that cannot finish counts as one worse step.
# PROJECTS selects some projects, and BUILD is the build directory. KEEP_WORK=1 keeps the requests and the logs.
# TEST_DOCKER=newest gives both sides the newest Docker.
set -u
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

TOLERANCE=2
PROJECT_LIMIT_S=900

steps=0 worse=0 failed_ours=0 failed_compose=0
sides="${BENCHMARK:+compose} ployz"

refuse() {
	echo "versus: $1" >&2
	exit 2
}

indent() {
	sed 's/^/    /'
}

# failures DIRECTORY: prints the failed requests of a step, by status.
failures() {
	awk '$1 == "failed" { if (!n[$6]++ || $2 < first[$6]) first[$6] = $2; if ($2 > last[$6]) last[$6] = $2 }
		END { for (s in n) printf "%d times %s, sent from %.2f s to %.2f s\n", n[s], s, first[s], last[s] }' "$1/requests"
}

# share DIRECTORY: prints how many requests of a step have failed, and how many were sent.
share() {
	printf '%3d of %3d' "$(grep -c ^failed "$1/requests")" "$(grep -vc ^websocket "$1/requests")"
}

compare_failures() {
	n_theirs=$(grep -c ^failed "$theirs/requests")
	failed_compose=$((failed_compose + n_theirs))
	[ "$n_ours" -le $((n_theirs + TOLERANCE)) ] || echo "$((n_ours - n_theirs)) more requests failed" >>"$ours/faults"
}

# judge STEP: prints its line, and adds it to the totals.
judge() {
	ours=$results/ployz/$1 theirs=${BENCHMARK:+$results/compose/$1}
	n_ours=$(grep -c ^failed "$ours/requests")
	[ -z "$theirs" ] || compare_failures
	verdict=ok
	[ ! -s "$ours/faults" ] || verdict=WORSE worse=$((worse + 1))
	steps=$((steps + 1)) failed_ours=$((failed_ours + n_ours))
	printf '# %-5s %-8s %-16s failed: ours %s%s\n' "$verdict" "$project" "$1" "$(share "$ours")" \
		"${theirs:+, Compose $(share "$theirs")}"
	[ -z "$theirs" ] || sed 's/^/    Compose: /' "$theirs/faults"
	[ "$verdict" = WORSE ] || return 0
	[ -z "$theirs" ] || failures "$theirs" | sed 's/^/    Compose: /'
	failures "$ours" | sed 's/^/    Ployz: /' - "$ours/faults"
	sed '/^Sending build context/,/^Successfully tagged/d; /^#[0-9]/d' "$ours/output" | indent | indent
}

run_side() {
	trap - EXIT
	tests/contain "$PROJECT_LIMIT_S" tests/cluster/versus/side "$1" "$project" "$work/images" "$results"
	echo $? >"$results/$1/ended"
}

has_step_or_ended() {
	[ "$(wc -l <"$results/$1/steps")" -ge "$2" ] || [ -s "$results/$1/ended" ]
}

# step_name SIDE NUMBER: waits for the end of that step, and prints its name. Fails if the side ends without it.
step_name() {
	until has_step_or_ended "$@"; do
		sleep 1
	done
	sed -n "$2p" "$results/$1/steps" | grep .
}

# await_step NUMBER: waits until every side has ended that step, and writes its name to $work/step.
await_step() {
	for side in $sides; do
		step_name "$side" "$1" >"$work/step" || return
	done
}

run_project() {
	results=$work/$project began=$(uptime_s) number=1
	for side in $sides; do
		mkdir -p "$results/$side" && : >"$results/$side/steps"
		start "$results/$side/log" run_side "$side"
	done
	while await_step $number; do
		judge "$(cat "$work/step")"
		number=$((number + 1))
	done
	wait
	if grep -qvx 0 "$results"/*/ended; then
		echo "WORSE $project did not finish"
		tail -n 60 "$results"/*/log | indent
		steps=$((steps + 1)) worse=$((worse + 1))
	fi
	echo "      $project took $(($(uptime_s) - began)) s"
}

projects=${PROJECTS:-$(printf '%s\n' tests/cluster/versus/*/compose.yaml | cut -d / -f 4)}
for project in $projects; do
	[ -f "tests/cluster/versus/$project/compose.yaml" ] || refuse "cannot find project $project in tests/cluster/versus"
done
unshare --net true || refuse 'cannot create namespaces; run this as root'
tests/setup/compose "$BUILD/compose" && tests/cluster/versus/image >"$work/images" || exit 2
contained_track
[ -z "${BENCHMARK-}" ] || need_priority
for project in $projects; do
	run_project
done
echo "versus: steps=$steps worse=$worse failed_ours=$failed_ours${BENCHMARK:+ failed_compose=$failed_compose}"
[ "$worse" -eq 0 ] && [ "$steps" -gt 0 ]
tap_result $? 'no step has a fault'
done_testing
