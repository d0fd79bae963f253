# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Takes the steps that the refusal has printed.

for member in $MEMBERS; do
	ok_or_bail "$member is stopped" on "$member" systemctl stop ployz.target
done
# The last machine is still stopping its units when apt begins.
for member in m3 m2 m1; do
	ok_or_bail "$member accepts the package" lab_apt $member install "$LAB_DEB"
	is "$(on $member systemctl is-active ployz-meshd)" inactive "$member stays stopped"
done
for member in $MEMBERS; do
	ok_or_bail "$member is started" on "$member" systemctl start ployz.target
done
is "$(packages)" 'new new new' 'every machine is upgraded'
ok_or_bail 'the upgraded cluster is healthy' within 180 is_healthy "$ONE_KEY"
for member in $MEMBERS; do
	is "$(lab_failed "$member")" '' "$member has no failed unit"
done
