# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Runs the commands of the guide's recipe for previews, as they are written there.

recipe() { # recipe NUMBER: prints that block of commands.
	sed -n '/^## Preview environments/,/^## /p' docs/branches.md | awk -v RS= -v n="$1" '/^    / && ++block == n'
}

# ci_job NUMBER NAME: runs a block as a CI job does, with a checkout that has no .env.
ci_job() {
	with_engine "$builder" in_project sh -ec "$(recipe "$1")" >"$work/shipped" 2>&1 </dev/null
	if ! is $? 0 "$2" || [ -n "${SHOW-}" ]; then
		diag "$(cat "$work/shipped")"
	fi
}

preview_http() { # preview_http PATH [USER:PASSWORD]
	curl -sS --fail --noproxy '*' --max-time 30 --cacert "$work/ca.pem" --user "${2-ann:sesame}" \
		--cookie "$cookies" --connect-to "::$(address "$observer"):443" "https://pr-42.localhost$1"
}

preview_serves() { # preview_serves EDITION
	preview_http / | grep -F "<h1>Help desk $1</h1>"
}

allowed_hosts() { # allowed_hosts NAMESPACE
	on "$observer" exec "$1/web/0" -- python -c 'from desk import settings; print(*settings.ALLOWED_HOSTS)'
}

engine_volumes() {
	for member in $members; do
		with_engine "$member" docker volume ls --quiet | sort
	done
}

source_before=$(revision && containers desk) volumes_before=$(engine_volumes)
rm "$project/.env"
echo ann:sesame >"$work/passwords"
ok 'the key is added' env -C "$work" PLOYZ_DIR="$lab/$builder" sh -ec "$(recipe 1)"

set_edition proposed
append tickets/models.py '    rating = models.IntegerField(null=True)'
add_migration 0099_rating "migrations.AddField('ticket', 'rating', models.IntegerField(null=True))"
ci_job 2 'the first job creates the preview'
logs_briefly
on "$observer" cert ca >"$work/ca.pem"
ok 'it serves the code of the request' within 30 preview_serves proposed
is "$(preview_http /tickets/1/attachment)" "$(head -n 1 "$work/written")" 'it has the tickets and the uploads'
is "$(preview_http /tickets.json | jq '.tickets[0] | has("rating")')" true 'its database has the new column'

set_edition amended
ci_job 2 'the second job updates it'
ok 'it serves the second change' within 30 preview_serves amended
is "$(allowed_hosts pr-42)" 'pr-42.localhost 127.0.0.1' 'it has kept its permitted hosts'
like "$(preview_http / eve:guess 2>&1)" 401 'and its password'
is "$(allowed_hosts desk)" '*' 'the source has its own'

ci_job 3 'the request is closed'
ci_job 2 'the request is reopened'
ok 'the preview serves again' within 30 preview_serves amended
ci_job 3 'the request is closed again'
is "$(engine_volumes)" "$volumes_before" 'exactly the volumes of the preview are gone'
is "$(revision && containers desk)" "$source_before" 'the source has its revision and its containers'
ok 'every gateway serves the source' serves
revert_edits
