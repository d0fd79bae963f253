# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Upgrades the last machine with this tree's `upgrade run`. The losses have changed the namespaces, so the release first
# makes a standby and a record again.

spare_make late m2
views_record last on m1 /root/release-ployzctl
last_views=last

upgrade_one '' 'new new new'
requests_check 'during the upgrade'
for member in $MEMBERS; do
	is "$(lab_failed "$member")" '' "$member has no failed unit"
done
