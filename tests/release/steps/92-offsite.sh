# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Restores the release's off-site backup on a new machine that has only this tree's package and the recovery file.

release_has offsite || return 0

lab_remove m4
MEMBERS='m1'
lab_machine m1 docker
lab_install m1
cp "$work/shop.recovery" "$work/release-ca.pem" "$(lab_root m1)/root"
ok_or_bail 'another new machine creates a cluster' ctl m1 init rebuilt
ok_or_bail "the release's off-site backup is restored" \
	ctl m1 offsite restore --from /root/shop.recovery --at "$release_backup_time" --yes

ok 'the revision of the backup is served' within 30 serves shop /env/SAY second
ok 'it has its secret' serves shop /env/TOKEN second-token
ok 'the volume has its data' within 30 serves vault /file/data/rows "$rows"
journal_has moved-late 'first second third' 'the moved volume has its data'
journal_has branch-late 'first second branched' 'the branch has its data'
journal_has composed kept 'the Compose project has its data'
is "$(journal_get composed /env/TOKEN)" from-dotenv 'it has the value of its variable'
is "$(certificate_of m1)" "$release_serial" "the gateway presents the release's certificate"
like "$(ctl m1 --json ns policy shop)" '"instances":20' 'the policy is there'

timed_records='first scheduled job'
runs_once 'after the restore' m1
if is_rolling; then
	ok 'the backup from half-way is restored' ctl m1 offsite restore moved-half --from /root/shop.recovery --yes
	journal_has moved-half 'first second third' 'it has its data'
fi

ok "the new cluster takes the release's repository over" ctl m1 schedule resume offsite
ok 'it adds a backup of every namespace' ctl m1 offsite backup
ok 'that backup is intact' ctl m1 offsite verify
