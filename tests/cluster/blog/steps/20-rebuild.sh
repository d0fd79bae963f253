# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Deploys a new build under load. The shell loop of cron ignores SIGTERM, and requests must not wait until it is killed.

cron_before=$(instance blog cron container)
set_edition 2
redeploy_check rebuild deploy
second_revision=$(on "$observer" --json ns show blog | jq .revision)
is "$(jq -r --arg id "$cron_before" 'select(.Action == "die" and (.Actor.ID | startswith($id))) | .Actor.Attributes.exitCode' \
	"$work/events")" 137 'cron had to be killed'
ok 'every gateway serves the new build' serves_edition 2
written_check 'after the rebuild'
