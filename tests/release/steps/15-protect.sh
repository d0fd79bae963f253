# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that has these features: the schedules of `protect`, and a failover. Both commands act on every
# namespace, so this step precedes the other data.

release_has failover || return 0

ok_or_bail 'm1 gets an image for the failover' on m1 docker tag plt/svc:1 plt/guarded:1
ok_or_bail 'the release copies that image' ctl m1 image push plt/guarded:1
for placement in '{machines: [m3]}' '{}'; do
	journal_manifest guarded "$placement" | sed 's,plt/journal,plt/guarded,' | put m1 guarded.yaml
	ok_or_bail "the release deploys guarded with the placement $placement" ctl m1 deploy --yes -f /root/guarded.yaml
done
ok_or_bail 'guarded gets a record' journal_add guarded saved

# Only the test starts runs, because the later steps compare the instances and the standbys. A refresh is due at each
# multiple of its interval, so this takes the longest interval that is not due within two hours.
hours=168
while [ $(($(date +%s) / 3600 % hours)) -ge $((hours - 3)) ]; do
	hours=$((hours - 1))
done
ok_or_bail 'the release protects the cluster' ctl m1 protect --yes --every ${hours}h
ok_or_bail 'the release pauses the healing' ctl m1 schedule pause protect-heal

lab_kill m3
ok_or_bail 'the release notices the loss of m3' within 120 ctl m1 failover m3 --dry-run
run ctl m1 failover m3 --yes
like "$out$err" 'all services are back' 'the release fails over'
ok_or_bail 'guarded gets a record after the failover' journal_add guarded later
ok_or_bail 'm3 returns' lab_boot m3
ok_or_bail 'the release removes the old instance' within 120 ctl m1 deploy sweep guarded
ok_or_bail 'the release deletes the old copy' ctl m1 volume rm guarded/data --on m3 --generation 1 --yes
ok_or_bail 'the schedule makes a new standby' ctl m1 schedule run protect-standby
ok_or_bail 'the protected cluster is healthy' within 180 is_healthy
protect_check 'in the release'
