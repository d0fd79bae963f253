# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Ships a migration that the existing tickets violate.

add_migration 0099_owner "migrations.AddField('ticket', 'owner', models.IntegerField())"
ship_broken 'a failed migration' 'column "owner" .* contains null values'
