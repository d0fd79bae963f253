# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a migration under `protect`, and switches the database's machine off before the next refresh. That machine also has
# a replica that is not ready without the database, so the scheduled heal keeps the lease. One failover brings the pages back.

lease_is_held_for() { # lease_is_held_for VERB
	on "$observer" --json lease show desk | jq -e --arg verb "$1" '.lease | .state == "held" and .verb == $verb'
}

heal_waits_for_api() {
	lease_is_held_for heal && on "$observer" --json ps desk | jq -se 'any(.service == "api" and (.committed | not))'
}

failover_has_lease() {
	lease_is_held_for failover || ! kill -0 "$failover_pid"
}

builder=$(machine_of web)
dead=$(machine_of db)
if [ "$dead" = "$builder" ]; then
	dead=$(others "$builder" | cut -d ' ' -f 1)
	ok "the database moves to $dead" on "$observer" migrate desk/db --to "$dead" --yes
fi
tasks_check 'before the last refresh'
ok 'the cluster is protected' on "$observer" protect --every 7d --yes
cp "$work/written" "$work/refreshed"

append tickets/models.py '    due = models.DateField(null=True)'
add_migration 0003_due "migrations.AddField('ticket', 'due', models.DateField(null=True))"
edit compose.yaml '/^  worker:$/i\
  api:\
    <<: *app\
    volumes: []\
    healthcheck:\
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8000/health"]\
      start_period: 3m\
'
ship_working 'a migration after the last refresh'
[ "$(machine_of api)" = "$dead" ] || ok "api moves to $dead" on "$observer" migrate desk/api --to "$dead" --yes
tasks_check 'before the loss of the migration'
like "$(on "$observer" --json risk "$dead" | jq -r '.losses[0].notes[]?')" 'web.* runs again' 'risk says that the migration runs again'

all_members=$members
members=$(others "$dead")
observer=$builder
ok "$dead is switched off" fault kill "$dead"
ok 'the scheduled heal has the lease, and waits for its new replica' within 120 heal_waits_for_api

# The time from the printed plan to the lease includes the failover's last requests, so the wait itself is shorter.
start "$work/failover" on "$observer" failover "$dead" --yes
failover_pid=$started within_slow_pause=0.1
within 60 grep '^failover from' "$work/failover"
planned_cs=$(centiseconds)
within 300 failover_has_lease
lease_wait_ms=$((($(centiseconds) - planned_cs) * 10))
unset within_slow_pause
wait "$failover_pid"
if ! is $? 0 'one failover succeeds' || [ -n "${SHOW-}" ]; then
	diag "$(cat "$work/failover")"
fi
echo "# figure lease_wait_ms=$lease_wait_ms"
like "$(cat "$work/failover")" 'interrupting the scheduled .*heal' 'it has met the heal'
like "$(cat "$work/failover")" "^all services are back from machine $dead" 'it says that everything is back'
ok 'the other gateways serve at once' serves
staff_http "$observer" /tickets.json >"$work/tickets"
is "$(jq '.tickets[0] | has("due")' "$work/tickets")" true 'the tickets have the new column'
is "$(jq -r '.tickets[].subject' "$work/tickets" | sort)" "$(sort "$work/refreshed")" 'they are those of the last refresh'
cp "$work/refreshed" "$work/written"
clients_start
requests_check 'after the repeated migration'

members=$all_members
ok "$dead is switched on" fault start "$dead"
ok 'a sweep cleans it up' within 120 on "$observer" deploy sweep desk
ok 'the protection is turned off' within 120 on "$observer" protect --off --yes
