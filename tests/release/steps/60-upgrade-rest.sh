# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Upgrades the other machines with this tree's `upgrade run`.

ok_or_bail 'the other machines are upgraded' ctl m1 upgrade run --yes --package "$LAB_DEB"
is "$(packages)" 'new new new' 'every machine is upgraded'
ok_or_bail 'the upgraded cluster is healthy' within 120 is_healthy "$ONE_KEY"
requests_check 'during the upgrade'
for member in $MEMBERS; do
	is "$(lab_failed "$member")" '' "$member has no failed unit"
done
