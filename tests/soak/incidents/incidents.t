#!/bin/sh
# test: soak, 1800 s; needs: clients browser
# Causes each incident in one cluster, applies its reference repair, and prints the totals on the last line.
#
#   NAMES   only these incidents
#   GOOD    with NAMES: also make the good changes, which must send no alert
#   SHOW    if set, the calls of every repair are printed, and not only those of one that fails
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

need_machines
apart tests/soak/incidents/incidents.t
. tests/soak/incidents/incidents.sh

project=$work/project
transcript=$work/transcript

# shellcheck disable=SC2086 # a list of names
select_cases ${NAMES-}
incidents_start
if [ -z "${NAMES-}" ] || [ -n "${GOOD-}" ]; then
	good_changes
	incident_end
fi
for next in $names; do
	[ "$total" -eq 0 ] || incident_end
	: >"$transcript"
	incident_begin "$next"
	run env HOME="$work" PLOYZ_DIR="$cluster_dir" NODE_PATH="$BUILD/browser/node_modules" node tests/soak/incidents/reports.mjs
	exits 0 "$name: all reports have the same problems, order and steps: $(echo "$out" | head -n 1)" || diag "$out$err"
	[ -z "${SHOW-}" ] || tool describe
	repair
	incident_judge && [ -z "${SHOW-}" ] || diag "$(cat "$transcript")"
done
incidents_finish
