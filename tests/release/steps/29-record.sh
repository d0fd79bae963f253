# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Makes a backup with the release, records what must survive, and starts the requests.

backup_key=$(ctl m1 backup key /root/backup.key 2>/dev/null)
ok_or_bail 'the release makes a backup' ctl m1 backup /root/backup --to "$backup_key"
cp "$(lab_root m1)/root/backup" "$(lab_root m1)/root/backup.key" "$work"
ok_or_bail 'the cluster is healthy before the upgrade' within 120 is_healthy
view_deploy=$(ctl m1 --json deploy ls shop | field deploy | tail -n 1) view_machine=m2 view_stores=3 view_files=/root
views_record before ctl m1
is "$(find "$work/views/before" -name '*.out' -empty -printf '%f\n' | sed 's/\.out$//' | grep -Ex "$STORED")" '' \
	'every verb that shows stored values has some to show'
last_views=before containers_before=$(containers)
is "$({ containers shop && containers vault; } | wc -l)" 4 'four containers of shop and vault run'
requests_start
