# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Makes a backup with the release, records what must survive, and starts the requests.

backup_key=$(ctl m1 backup key /root/backup.key 2>/dev/null)
ok_or_bail 'the release makes a backup' ctl m1 backup /root/backup --to "$backup_key"
cp "$(lab_root m1)/root/backup" "$(lab_root m1)/root/backup.key" "$work"
ok_or_bail 'the cluster is healthy before the upgrade' within 120 is_healthy
view_deploy=$(ctl m1 --json deploy ls shop | field deploy | tail -n 1) view_machine=m2 view_stores=3 view_files=/root
views_record before ctl m1
is "$(find "$work/views/before" -name '*.out' -empty -printf '%f\n' | sed 's/\.out$//' | grep -Ex "$STORED")" '' \
	'every verb that shows stored values has some to show'
shop_before=$(containers shop) vault_before=$(containers vault)
is "$(echo "$shop_before" "$vault_before" | wc -w)" 8 'four containers run'
requests_start
