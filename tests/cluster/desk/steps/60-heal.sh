# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Switches the machine of Redis off, and lets `heal` move Redis. That machine closes no connection, so the worker cannot
# notice the loss. The queue is empty at that time, because Redis has no volume.

has_healed() {
	on "$observer" heal --unreachable-for 10s >"$work/healed" 2>&1
	cat "$work/healed"
	grep -q '^heal: 1 slot moved' "$work/healed"
}

is_cleaned_up() {
	on "$observer" heal && has_no_problems
}

tasks_check 'before the loss of Redis'
dead=$(others "$(machine_of db)" | tr ' ' '\n' | grep -vx "$(machine_of worker)" | tail -n 1)
[ "$(machine_of redis)" = "$dead" ] ||
	ok "Redis moves to $dead, which has no volume" on "$observer" migrate desk/redis --to "$dead" --yes
clients_start
requests_check "with Redis on $dead"
tasks_check 'there'

all_members=$members
members=$(others "$dead")
observer=${members%% *}
ok "$dead is switched off" fault kill "$dead"
ok 'heal moves Redis' within 120 has_healed
[ -z "${SHOW-}" ] || diag "$(cat "$work/healed")"
ok 'the other gateways serve' within 60 serves
clients_start
requests_check 'after heal'

members=$all_members
ok "$dead is switched on" fault start "$dead"
ok 'heal cleans it up, and nothing is a problem' within 120 is_cleaned_up
ok 'every gateway serves' within 60 serves
