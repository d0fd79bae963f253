# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/feeds/feeds.t and its libraries set and use the variables
# Branches the application while rows are written, and deletes the rows in the branch. Then rolls back a migration that
# drops them in the source.

in_branch() ( # in_branch COMMAND…
	HOST=staging.localhost db_address=$branch_address
	"$@"
)

cp "$work/rows.sql" "$work/rows.before"
clients_start
run on m2 branch feeds staging --host feeds.localhost=staging.localhost --replicas 1 --yes
exits 0 'the application is branched'
clients_check 'during the branch'
branch_address=$(on m1 ns show staging | awk '$1 == "db" { print $5 }')
is "$(in_branch sql 'SELECT note FROM notes' | grep -cxFf "$work/rows.before")" "$(wc -l <"$work/rows.before")" \
	'the branch has the earlier rows'
like "$(in_branch http m3 /v1/categories -H "X-Auth-Token: $token")" '"api-1-1"' 'and serves them under its own host'
ok 'its rows are deleted' in_branch sql "DELETE FROM notes; DELETE FROM categories WHERE title LIKE 'api-%'"
unlike "$(in_branch http m3 /v1/categories -H "X-Auth-Token: $token")" '"api-' 'its web uses its own database'
rows_check 'in the source'
ok 'the branch is removed' on m1 ns rm staging --volumes --yes

drop='command: [psql, --host, db, --username, miniflux, --command, "DROP TABLE notes"]'
sed "s/^  data:/& {snapshot: before-deploy}/; s/command: \[env, RUN_MIGRATIONS.*/$drop/" examples/feeds/feeds.yaml >"$work/feeds.yaml"
replace_web 'a destructive migration' m1 deploy -f "$work/feeds.yaml"
like "$(sql 'SELECT note FROM notes' 2>&1)" 'does not exist' 'it has dropped a table'
replace_web 'the rollback with data' m3 rollback feeds --with-data --yes
find_database
ok 'the application serves again' within 120 serves_again
rows_check 'after the rollback'
