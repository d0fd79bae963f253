# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# A team replaces an API key and the database's password, adds a worker, opens a preview, and rolls back. Ann has an old
# .env, Bob has none, and the job of examples/recipes/github.yml has none either.

as_ann() { # as_ann VERB…
	cp "$work/ann.env" "$project/.env"
	operate "$@" >"$work/shipped" 2>&1 </dev/null
	ann_code=$?
	rm "$project/.env"
	return "$ann_code"
}

as_bob() { # as_bob VERB…
	operate "$@" >"$work/shipped" 2>&1
}

# as_job KEY STEP: runs that step of the workflow.
as_job() {
	job_script=$(sed -n "/- name: $2\$/,/^\$/p" examples/recipes/github.yml |
		sed '1,/run: |/d; s/branch shop/branch desk/; s/shop.example.com/*/; s/preview.example.com/localhost/')
	with_engine "$builder" in_project env PLOYZ_CONTEXT="$work/$1.conf" HOME="$work" PREVIEW=pr-9 LOGINS=ann:sesame \
		bash -ec "${job_script:-false}" >"$work/shipped" 2>&1 </dev/null
}

succeeds() { # succeeds NAME COMMAND…
	succeeds_name=$1
	shift
	"$@"
	is $? 0 "$succeeds_name" || diag "$(cat "$work/shipped")"
}

values_of() { # values_of REPLICA
	on "$observer" exec "$1" -- python -c 'from os import environ as e; print(e["API_KEY"], e["DATABASE_PASSWORD"])' </dev/null 2>&1
}

# team_check NS SERVICES: the services, and the values of each replica of the application.
team_check() {
	is "$(on "$observer" --json ps "$1" | jq -r 'select(.committed) | .service' | sort -u | xargs)" "$2" '  with all its services'
	for service in $2; do
		[ "$service" = db ] || [ "$service" = redis ] ||
			is "$(values_of "$1/$service/0")" "second-key $new_password" "  $service has the new key and the new password"
	done
}

team_volumes() {
	on "$observer" --json ns show desk | jq -c '[.volumes[] | .name] | sort'
}

new_password=$(random_hex)
append .env API_KEY=revoked-key
# shellcheck disable=SC2016 # a variable of Compose
edit compose.yaml 's/^    DATABASE_HOST: db$/&\n    API_KEY: ${API_KEY:?}/'
mv "$project/.env" "$work/ann.env"
succeeds 'Ann deploys a release with an API key' as_ann deploy
first_revision=$(revision) volumes_before=$(team_volumes)
ok 'she makes the key for the deploys of the job' on "$builder" operator add team-production --namespaces desk \
	--file "$work/production.conf"
ok 'and that for its previews' on "$builder" operator add team-preview --namespaces 'pr-*' --branch-from desk \
	--file "$work/preview.conf"

echo second-key >"$work/value"
succeeds 'Bob replaces the API key' as_bob secret set desk/API_KEY -f "$work/value"
ok "he changes the database's password" on "$observer" exec desk/db -- psql -c "ALTER ROLE desk PASSWORD '$new_password'" </dev/null
echo "$new_password" >"$work/value"
succeeds 'and its variable' as_bob secret set desk/DB_PASSWORD -f "$work/value"
succeeds 'he deploys without a .env' as_bob deploy </dev/null
team_check desk 'db redis web worker'

as_ann deploy --yes
like "$? $(tail -n 1 "$work/shipped")" '^6 .*API_KEY, DB_PASSWORD would return' "Ann's next deploy is refused"

set_edition team
edit compose.yaml 's/^  worker:$/  mailer:\n    <<: *app\n    command: celery --app desk worker --concurrency 1 --queues mail\n\n&/'
succeeds 'the job opens a preview with a second worker' as_job preview Preview
logs_briefly
team_check pr-9 'db mailer redis web worker'
succeeds 'the job removes it' as_job preview 'Remove the preview'
succeeds 'the job deploys that change' as_job production Deploy
like "$(cat "$work/shipped")" 'rehearsal of desk: passed' '  after a rehearsal'
team_check desk 'db mailer redis web worker'

succeeds 'Ann rolls back to her release' as_ann rollback desk --to "$first_revision"
like "$(cat "$work/shipped")" 'keep their newest values: API_KEY, DB_PASSWORD' '  which names what it keeps'
team_check desk 'db redis web worker'
ok '  and every gateway serves it' within 60 serves
is "$(team_volumes)" "$volumes_before" 'no volume has gone'

revert_edits
edit .env "s/^DB_PASSWORD=.*/DB_PASSWORD=$new_password/"
keep_edits
succeeds 'an updated .env deploys again' operate deploy
clients_start
requests_check 'after the rotation'
