#!/bin/sh
# test: long, 160 s; needs: clients offsite
# Uses a repository with a year of backups, on a server that delays each request by 60 ms. Each verb starts without a cache.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/offsite/workstation.sh

PORT=18000
LIST_MAX_S=40 # restic's own 5 connections need 48 s for the delays of these 4,000 snapshots

drop_caches() {
	find "$lab" -type d -path '*/timerd/restic' -prune -print -exec rm -r {} + | grep -q . || wrong 'timerd has no cache'
}

repository_make
start "$work/server.log" perl tests/cluster/offsite/year-server.pl "$SERVER:$PORT" "$repository" 0.06
within 30 grep -q ready "$work/server.log" || bail "the server does not start: $(cat "$work/server.log")"
cluster_new first
workstation_start first
deploys shop m2 v2
head -c "${BALLAST_KB}K" /dev/urandom | tee "$work/ballast" >"$(data_dir "$(live_copy shop/data)")/ballast"
echo "RESTIC_PASSWORD=$PASSWORD" >"$work/variables"
works offsite set "rest:http://$SERVER:$PORT/" --env-file "$work/variables" --recovery-file "$recovery" --keep all \
	--cron '0 0 29 2 *'
works offsite backup
[ -z "$problems" ] || bail "the first backup fails: $problems"
{ by_hand cat --quiet masterkey && by_hand snapshots --json --tag catalogue; } | jq -s flatten |
	python3 tests/cluster/offsite/year-fill.py "$repository" 365 5 || bail 'cannot fill the repository'
# The store has no record of these backups, so they count as those of another writer.
works offsite choose day365 --yes

drop_caches
works offsite ls
[ "$(grep -c ' complete ' "$work/out")" -eq 365 ] || wrong 'the list lacks backups'
[ "$took_s" -le "$LIST_MAX_S" ] || wrong "the list takes $took_s s"
works offsite ls
case_result "$(files_in snapshots | wc -l) snapshots are listed" "$work/out"

drop_caches
rm "$(data_dir "$(live_copy shop/data)")/ballast"
works offsite restore shop --yes
has_ballast shop
case_result 'a namespace is restored' "$work/out"

deploys shop m2 v3
drop_caches
works schedule run offsite
works offsite ls
[ "$(grep -c ' complete ' "$work/out")" -eq 366 ] || wrong 'the list lacks the new backup'
case_result 'the nightly backup saves the volumes and a new image' "$work/out"
done_testing
