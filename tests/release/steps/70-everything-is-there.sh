# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Compares the upgraded cluster with the record from before the upgrade.

# nats-server 2.10 deletes all consumers 30 s after the start of a store. The daemons notice that within 13 s, and then
# report a stale view for a moment.
stores_are_settled() {
	for member in $MEMBERS; do
		on "$member" ps -u ployz-store -o etimes= | awk '$1 < 45 { exit 1 }' || return
	done
}
ok_or_bail 'the stores have replaced their consumers' within 120 stores_are_settled
ok_or_bail 'the views are current' within 60 is_healthy "$ONE_KEY"

is "$(containers)" "$containers_before" 'the upgrade has restarted no container'
views_record after ctl m1
views_keep_values "$last_views" after 'the stored values'
like "$(ctl m3 --json machine inspect m2)" '"disk":"ssd"' 'the label is there'

ok 'the secret is served' serves shop /env/TOKEN second-token
ok 'the volume has its data' serves vault /file/data/rows "$rows"
ok "the release's operator may use its namespace" ctl m1 --context /root/clerk.conf lease show shop
run ctl m1 --context /root/clerk.conf ns rm vault --yes
exits 6 "the release's operator may not change another namespace"
run ctl m1 --context /root/former.conf lease ls
exits 6 'the removed operator stays removed'
