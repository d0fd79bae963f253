# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Cuts the power of the database's machine while rows are written, and starts the machine again. The application cannot
# answer without its database, so the requests of that time are counted apart.

is_missed() {
	on "$sql_machine" status | grep -q "^  machine $rebooted does not answer"
}

# Each replica finds a broken connection to the database only when it uses it, so one good response is not enough.
has_recovered() {
	[ "$(ready db started)" != "$db_started" ] && all_ready && sql 'SELECT 1' || return
	for member in $members; do
		[ "$(problems_of "$member")" = none ] &&
			load -k 3 -n 3 -r 5 -s 2 -H "$HOST" "$(address "$member"):80" /healthcheck || return
	done
}

rebooted=$(db_machine)
db_started=$(ready db started)
clients_start
off_since=$(uptime_s)
ok "$rebooted, which has the database, loses power" fault kill "$rebooted"
ok 'the other machines notice it' within 60 is_missed
ok "$rebooted starts again" fault start "$rebooted"
ok 'the application recovers without a command' within 180 has_recovered
clients_stop
echo "reboot: machine=$rebooted seconds=$(($(uptime_s) - off_since)) requests=$sent failed_requests=$unanswered"
rows_check 'after the reboot'

clients_start
redeploy "$rebooted"
clients_check 'after the reboot'
