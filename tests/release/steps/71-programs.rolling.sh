# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# The release's ployzctl reads the upgraded cluster, and what both versions have written half-way is there.

views_record after-release on m1 /root/release-ployzctl
views_compare fields after-release after 'the JSON fields of both programs'
views_compare values last after-release "the release's ployzctl still reads the stored values" "$STORED"
# The losses have given shop a revision without a reason, so step 30 compares `ns show`.
views_compare fields before after 'the JSON fields before and after the upgrade' \
	"$(cut -d : -f 1 "$work/view-commands" | grep -vx 'ns show' | paste -s -d '|')"
views_compare values before after 'the values that no loss has changed' 'ns (history|policy)|(deploy|secret|registry|operator|region|backup|offsite) .*|diff'

half_written m1 >"$work/half.now"
tests/release/compare.pl values "$work/half.m1" "$work/half.now" >"$work/losses" 2>&1
no_loss 'the revisions and deploys from half-way are there' "$work/losses"
half_is_kept m3 'after the upgrade'
