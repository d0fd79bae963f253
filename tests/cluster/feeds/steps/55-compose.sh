# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Deploys examples/feeds/compose.yaml, changes it and rolls it back under load, and runs it under Compose.

project=$work/reader
cp -r examples/feeds "$project"
printf 'DB_PASSWORD=%s\r\nADMIN_PASSWORD="%s"\r\nDB_DELAY=8\r\n' "$db_password" "$admin_password" >"$project/.env"

# The workstation has an engine of its own, so each image has to be sent.
. tests/lib/engine.sh
engine_start || bail "$engine_reason"
ok 'the workstation has the base image' examples/feeds/image

# replaces SERVICES NAME VERB…: the command succeeds, and exactly these services get new containers.
replaces() {
	replaces_expected=$1 replaces_name=$2
	shift 2
	deploys=$((deploys + 1))
	containers reader >"$work/before" 2>"$work/out"
	run in_project remote "$@"
	printf '%s\n' "$out" "$err" >>"$work/printed"
	is "$code: $(replaced_since "$work/before" reader)" "0: $replaces_expected" \
		"$replaces_name" && return
	failed_deploys=$((failed_deploys + 1))
	diag "$out $err"
	return 1
}

signs_in() { # signs_in ADDRESS
	curl -sS -i --fail --noproxy '*' --max-time 30 --user "admin:$admin_password" "http://$1:80/v1/me"
}

replaces 'db migrate proxy web' 'the Compose file is deployed' deploy || bail 'the project is not running'
load_pids=
for member in $members; do
	like "$(signs_in "$(address "$member")")" '^server: nginx' "the administrator signs in through $member"
	start "$work/load.$member" load -n 2 -r 5 "$(address "$member"):80" /healthcheck
	load_pids="$load_pids $started"
done
ok 'the finished migration is no problem' within 60 has_no_problems
replaces '' 'an unchanged project changes nothing' deploy

echo 'ENV EDITION=2' >>"$project/Dockerfile"
replaces 'migrate proxy web' 'a new build is migrated, and nginx follows it' deploy
like "$(remote exec reader/web -- env)" '^EDITION=2$' 'web runs that build'
sed -i '/listen/a add_header X-Edition 3;' "$project/nginx.conf"
replaces proxy 'a changed file replaces only its service' deploy
like "$(signs_in "$(address m1)")" '^x-edition: 3' 'nginx has read it'
replaces 'migrate proxy web' 'the project is rolled back' rollback reader --to 1 --yes
unlike "$(signs_in "$(address m1)" && remote exec reader/web -- env || echo failed)" 'edition|EDITION|failed' \
	'to its first file and build'
: >"$work/writer.api"
: >"$work/writer.sql"
# shellcheck disable=SC2034 # clients_check waits for them
writer_pids=
clients_check 'through nginx'

remote ns manifest reader >>"$work/printed"
is "$(grep -rl -e "$db_password" -e "$admin_password" "$work/printed" "$lab"/m*/log)" '' 'no password was printed or logged'
ok 'the project is removed' remote ns rm reader --volumes --yes

ok 'Compose starts the same file' in_project docker-compose up --detach --build
ok 'and the administrator signs in there' within 90 signs_in 127.0.0.1
ok 'Compose removes it' in_project docker-compose down --volumes
unset DOCKER_HOST
