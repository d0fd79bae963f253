# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Switches the machine with PostgreSQL and Redis off. One command brings the site and the worker back.

tasks_check 'before the loss of the database'
dead=$(others "$(machine_of worker)" | tr ' ' '\n' | tail -n 1)
for service in db redis; do
	[ "$(machine_of $service)" = "$dead" ] ||
		ok "$service moves to $dead" on "$observer" migrate desk/$service --to "$dead" --yes
done
clients_start
requests_check "with both on $dead"
tasks_check 'there'

all_members=$members
members=$(others "$dead")
observer=${members%% *} builder=${members%% *}
ok 'the database gets a standby' on "$observer" volume standby desk/db
ok "$dead is switched off" fault kill "$dead"
on_screen 'the failover of the machine' 0 failover "$dead" --yes
is "$(grep 'cannot \|^ployzctl:' "$work/screen" | grep -v 'cannot look up')" '' 'it prints no error'
like "$(tail -n 8 "$work/screen")" "^all services are back from machine $dead" 'it says that everything is back'
ok 'the other gateways serve at once' serves
clients_start
requests_check 'after the failover'
tasks_check 'after the failover'

members=$all_members
ok "$dead is switched on" fault start "$dead"
ok 'a sweep cleans it up' within 120 on "$observer" deploy sweep desk
