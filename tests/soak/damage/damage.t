#!/bin/sh
# test: soak, 1300 s; needs: offsite; uncontained: it contains each cluster itself
# Runs the cases of the tests in the folder `cases` in an order that SEED fixes, and prints the totals on the last line.
#
#   MINUTES   no further case begins after this time (20); `all` runs every case
#   SEED      default: the time
#   VERSIONS  of nats-server (oldest newer)
#
# A failed case is silent if entries were missing without a report or a refusal; every other failure counts as
# unrepaired. A single store has no second copy of the streams without mirrors, so these are not among its cases.
set -u
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

MIRRORED='PLOYZ_INTENT PLOYZ_FACTS PLOYZ_MANIFESTS PLOYZ_SECRETS'
PER_CLUSTER=4 # cases, so that a sample has every kind of cluster
LIMIT_S=3600
: "${SEED:=$(date +%s)}" "${MINUTES:=20}" "${VERSIONS:=oldest newer}"
[ "$MINUTES" = all ] || export UNTIL=$(($(date +%s) + 60 * MINUTES))
export SEED
contained_track

shuffled() {
	perl -MList::Util=shuffle -e 'srand shift; print shuffle <STDIN>' "$SEED"
}

# Prints `ROUND VERSION STORES CASE…` for each cluster; STORES is the name of a test other than `files`.
clusters() {
	for version in $VERSIONS; do
		printf '%s\n' recover boot late accept remove | shuffled | awk -v v="$version" '{ print NR, v, "rewound", $1 }'
		echo "1 $version healthy"
		echo "2 $version obsolete"
		echo "3 $version mirror"
		echo "4 $version readers"
		for stores in 1 3; do
			for stream in $MIRRORED $([ "$stores" = 1 ] || echo PLOYZ_STATUS KV_PLOYZ_LEASES); do
				printf "$stream:%s\n" bit truncation block yesterday
			done | shuffled | xargs -n "$PER_CLUSTER" | awk -v v="$version" -v s="$stores" '{ print NR, v, s, $0 }'
		done
	done
}

cases=0 silent=0 unrepaired=0
echo "damage: SEED=$SEED"
clusters | shuffled | sort -s -n -k 1,1 >"$work/clusters"
while read -r _ version stores list; do
	[ "$cases" = 0 ] || [ "$(date +%s)" -lt "${UNTIL:-9999999999}" ] || break
	file=tests/soak/damage/cases/files
	[ ! -e "tests/soak/damage/cases/$stores" ] || file=tests/soak/damage/cases/$stores
	NATS_VERSION=$version STORES=$stores CASES=$list WAYS=$list tests/contain "$LIMIT_S" "$file" >"$work/results" 2>&1 </dev/null &
	wait $!
	code=$?
	sed 's/^/    /' "$work/results"
	good=$(grep -c '^ok ' "$work/results") bad=$(grep -c '^not ok ' "$work/results")
	# A test that has died or was skipped has not shown anything.
	[ "$bad" != 0 ] || { [ "$code" = 0 ] && [ "$good" != 0 ]; } || bad=1
	cases=$((cases + good + bad))
	[ "$bad" = 0 ] || echo "replay: SEED=$SEED NATS_VERSION=$version STORES=$stores CASES='$list' WAYS='$list' $file"
	if [ "$bad" != 0 ] && grep -q 'silent: ' "$work/results"; then
		silent=$((silent + bad))
	else
		unrepaired=$((unrepaired + bad))
	fi
done <"$work/clusters"
echo "damage: cases=$cases silent=$silent unrepaired=$unrepaired"
[ "$cases" -gt 0 ] && [ "$silent" = 0 ] && [ "$unrepaired" = 0 ]
tap_result $? 'every damage is reported and repaired'
done_testing
