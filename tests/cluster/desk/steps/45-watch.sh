# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a web that passes its probe, but answers 500 for the export, and lets `deploy --watch --rollback` take it back.
# Three deploys later, the commands that it has printed still show why.

# run_printed REGEX: runs the command of the verdict whose arguments match.
run_printed() {
	# shellcheck disable=SC2046 # a list of words
	run on "$observer" $(sed -n "s/.*\`ployzctl \\($1[^\`]*\\)\`.*/\\1/p" "$work/verdict")
}

regressed=$((regressed + 1))
revision_before=$(revision)
edit tickets/views.py 's/objects.values()/objects.values("assignee")/'
start "$work/exports" load -k 1 -n 1 -r 4 -H "$HOST" -C "$cookies" "$(address m2):80" '/tickets.json?token=private'
exports_pid=$started
ship 'an export that answers 500' 10 --watch 10m --rollback
kill -TERM "$exports_pid"
wait "$exports_pid"
regressed_requests=$(awk '$1 == "requests" { print $2 - $4 }' "$work/exports")
cp "$work/shipped" "$work/verdict"
revert_edits

ok 'the watch ends early' test "$ship_s" -lt 300
like "$(cat "$work/verdict")" "[0-9]+ of [0-9]+ requests failed" 'the verdict has the errors'
is "$(on "$observer" --json ns show desk | jq -r '"\(.verb) \(.revision)"')" "rollback $((revision_before + 2))" \
	'the release was committed, and then rolled back'
ok 'every gateway serves the last good release' within 60 serves && rolled_back=$((rolled_back + 1))

# The gateways still remember the errors above.
ship_working 'a good release under --watch' --watch 20s --rollback
like "$(cat "$work/shipped")" 'shows no regression' 'it is judged, and kept'
ship_working 'the second release after the rollback'
ship_working 'the third release after the rollback'

run_printed 'logs desk'
like "$out" "Cannot resolve keyword 'assignee'" 'logs still has the exception'
run_printed 'logs --gateway'
like "$(echo "$out" | grep -F /tickets.json | grep -w 500)" "$HOST.*web" 'logs --gateway still has the requests'
unlike "$out" 'token=private' 'without their query'
