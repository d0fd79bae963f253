# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Half-way, both versions use what the steps 26 and 28 have stored.

format5_check half-way
previews_check half-way

ok 'half-way, this tree makes a branch with a variable' ctl m1 branch kept sprig --env SAY=own --host kept.test=sprig.test
on m1 sed 's/SAY: second/SAY: third, MORE: added/' /root/kept.yaml | put m1 sprig.yaml
ok 'half-way, the release deploys a change to that branch' release_ctl deploy -f /root/sprig.yaml --namespace sprig
ok 'half-way, the branch has the change' within 30 serves sprig /env/MORE added
ok 'half-way, it has kept its variable' serves sprig /env/SAY own
ok 'half-way, the release removes it' release_ctl ns rm sprig --yes
