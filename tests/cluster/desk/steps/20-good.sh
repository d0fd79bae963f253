# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships two good releases. The second adds a column, so a task fails if the new worker starts before the migration ends.

builder=$(others "$builder" | cut -d ' ' -f 1)
ship_good 'a new template from another machine'
builder=$(machine_of web)

append tickets/models.py '    priority = models.IntegerField(null=True)'
add_migration 0002_priority "migrations.RunSQL('SELECT pg_sleep(5)'),
	migrations.AddField('ticket', 'priority', models.IntegerField(null=True))"
ship_good 'a slow migration'
is "$(staff_http m1 /tickets.json | jq '.tickets[0] | has("priority")')" true 'the tickets have the new column'
tasks_check 'after the good releases'
