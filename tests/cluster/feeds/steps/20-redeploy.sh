# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Runs 20 redeploys and 5 rollbacks under requests, through each machine in turn.

db_before=$(ready db container)
clients_start
for round in 1 2 3 4 5; do
	for turn in 0 1 2 3; do
		redeploy "m$(((round + turn) % 3 + 1))"
	done
	replace_web "rollback $round" "m$((round % 3 + 1))" rollback feeds
done
clients_check 'during the deploys'
is "$(ready db container)" "$db_before" 'the database has kept its container'
rows_check 'after the deploys'
