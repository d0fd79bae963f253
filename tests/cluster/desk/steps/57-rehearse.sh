# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Rehearses a good release and three bad ones, and kills the client of a fifth.

columns() {
	on "$observer" exec desk/db -- psql --no-align --tuples-only --command \
		"select column_name from information_schema.columns where table_name = 'tickets_ticket' order by 1" </dev/null
}

# Prints the containers and volumes of the rehearsal on all engines, and its secrets.
rehearsal_leftovers() {
	for member in $members; do
		with_engine "$member" docker ps --all --format '{{.Names}}'
		with_engine "$member" docker volume ls --quiet
	done | grep rehearsal
	on "$observer" secret ls | grep rehearsal
}

rehearsal_is_gone() {
	[ -z "$(rehearsal_leftovers)" ]
}

# ship_stopped NAME REPORT: rehearses edits that must not reach production, and reverts them.
ship_stopped() {
	production=$(revision && containers desk && columns)
	ship "$1" 6 --rehearse --yes
	like "$(tr '\n' ' ' <"$work/shipped")" "$2" 'the report is right'
	is "$(revision && containers desk && columns)" "$production" 'production has its revision, containers and columns'
	is "$(rehearsal_leftovers)" '' 'nothing is left'
	revert_edits
}

append tickets/models.py '    note = models.TextField(null=True)'
add_migration 0090_note "migrations.AddField('ticket', 'note', models.TextField(null=True))"
ship_working 'a rehearsed release' --rehearse
like "$(tr '\n' ' ' <"$work/shipped")" 'of desk: passed .* migration +[0-9.]+ m?s in web .* old code +passes the test of web on the new schema' \
	'the report is right'
is "$(grep -c '^building service web' "$work/shipped")" 1 'it is built once'
is "$(rehearsal_leftovers)" '' 'nothing is left'

add_migration 0099_limit "migrations.RunSQL(\"ALTER TABLE tickets_ticket ADD CHECK (subject <> '$(head -n 1 "$work/written")')\")"
ship_stopped 'a migration that one ticket violates' 'is violated by some row.*of desk: failed .* new code +fails'

edit tickets/models.py '/^    note = /d'
add_migration 0099_drop "migrations.RemoveField('ticket', 'note')"
ship_stopped 'a dropped column' 'breaks the old code .* new code +passes the test of web +old code +fails on the new schema: service web: its test exits'

add_migration 0099_lock "migrations.RunSQL('LOCK TABLE tickets_ticket; SELECT pg_sleep(20)')"
ship_stopped 'a migration that locks a table' 'blocks the site .* wait +at most (1[5-9]|2[0-9])[.0-9]* s meanwhile'

set_edition killed
production=$(revision && containers desk)
clients_start
start "$work/killed" env -C "$project" DOCKER_HOST="unix://$lab/$builder/run/docker.sock" \
	ployzctl --dir "$lab/$builder" deploy --rehearse
killed=$started
ok 'another rehearsal begins' within 300 grep -q 'deploying the release there' "$work/killed"
kill -9 "$killed"
ok 'the cluster removes it after its client is killed' within 300 rehearsal_is_gone
requests_check 'during it'
is "$(revision && containers desk)" "$production" 'production is unchanged'
revert_edits
