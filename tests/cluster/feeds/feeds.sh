# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Deploys examples/feeds, sends requests to it and writes rows, and keeps the totals. Sourced by tests/cluster/feeds/feeds.t.

HOST=feeds.localhost
deploys=0 failed_deploys=0 requests=0 failed_requests=0 rows=0 lost=0
change=0 # makes each manifest differ from the previous one
period=0 # the number of times that the clients have been started
db_password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
token=
observer=m1 # a member, through which the state is read
: >"$work/rows.api"
: >"$work/rows.sql"
: >"$work/lost"

# psql runs from a copy of the image, so that the host needs no PostgreSQL.
client_root=$ENGINE_TMPDIR/client
mkdir "$client_root"
tar -C "$client_root" -xf "$image_tar" || bail "cannot unpack $image_tar"

# --- instances

# ready SERVICE FIELD: prints a field of each of the service's ready instances.
ready() {
	on "$observer" --json ps feeds | perl -MJSON::PP -e '
		my ($service, $field) = @ARGV;
		print "$_->{$field}\n"
			for grep { $_->{service} eq $service && $_->{state} eq "ready" } map { decode_json($_) } <STDIN>' "$@" |
		sort
}

db_machine() {
	on "$observer" ps feeds | awk '$2 == "db" { print $4 }'
}

all_ready() {
	[ "$(ready web id | wc -l) $(ready db id | wc -l)" = '3 1' ]
}

# --- deploys

# replace_web NAME MACHINE VERB…: runs a deploy or a rollback through that machine. It counts as failed unless it
# succeeds and leaves three ready containers of web that are all new.
replace_web() {
	replace_name=$1
	shift
	deploys=$((deploys + 1))
	: >"$work/web.before"
	[ "$deploys" -eq 1 ] || ready web container >"$work/web.before"
	run on "$@"
	ready web container >"$work/web.after"
	replace_new=$(comm -13 "$work/web.before" "$work/web.after" | wc -l)
	is "exit $code, $replace_new new of $(wc -l <"$work/web.after")" 'exit 0, 3 new of 3' \
		"$replace_name through $1 replaces web" && return
	failed_deploys=$((failed_deploys + 1))
	diag "$out"
	diag "$err"
	return 1
}

# redeploy MACHINE: deploys the example with another environment for web.
redeploy() {
	change=$((change + 1))
	sed "/^ *LISTEN_ADDR:/a\\      CHANGE: $change" examples/feeds/feeds.yaml >"$work/feeds.yaml"
	replace_web "redeploy $change" "$1" deploy -f "$work/feeds.yaml"
}

# --- clients

# sql STATEMENT: runs psql on $sql_machine, which reaches the database at $db_address through the mesh.
sql() {
	inside "$sql_machine" env PGPASSWORD="$db_password" PGCONNECT_TIMEOUT=10 chroot "$client_root" /usr/bin/psql \
		--host "$db_address" --username miniflux --dbname 'dbname=miniflux tcp_user_timeout=10000' \
		--no-psqlrc --quiet --tuples-only --no-align --command "$1"
}

find_database() {
	db_address=$(ready db address)
	sql_machine=$(others "$(db_machine)" | cut -d ' ' -f 1)
}

write_api() { # write_api ROW MACHINE
	http "$2" /v1/categories -H "X-Auth-Token: $token" --data "{\"title\": \"$1\"}"
}

write_sql() { # write_sql ROW
	sql "INSERT INTO notes VALUES ('$1')"
}

# writer api|sql: writes rows until clients_stop. Only a row whose write was acknowledged is listed in $work/rows.KIND.
writer() {
	written=0
	until [ -e "$work/stop" ]; do
		for gateway in $members; do
			written=$((written + 1))
			if said=$("write_$1" "$1-$period-$written" "$gateway" 2>&1); then
				echo "$1-$period-$written" >>"$work/rows.$1"
				echo good
			else
				echo "failed at $(date +%T): $1-$period-$written: $said" | paste -s -d ' '
			fi
			sleep 0.3
		done
	done
}

# Starts two writers, and 10 reading requests a second to each gateway.
clients_start() {
	period=$((period + 1))
	rm -f "$work/stop"
	load_pids='' writer_pids=''
	for member in $members; do
		start "$work/load.$member" load -k 1 -n 1 -r 5 -H $HOST "$(address "$member"):80" /healthcheck
		load_pids="$load_pids $started"
	done
	for kind in api sql; do
		start "$work/writer.$kind" writer $kind
		writer_pids="$writer_pids $started"
	done
	within 60 have_written || bail "the writers do not start: $(cat "$work"/writer.*)"
}

have_written() {
	grep -q "^api-$period-" "$work/rows.api" && grep -q "^sql-$period-" "$work/rows.sql"
}

# clients_check NAME: stops the clients, adds their requests to the totals, and checks that none has failed.
clients_check() {
	clients_stop
	requests=$((requests + sent))
	failed_requests=$((failed_requests + unanswered))
	is "$unanswered" 0 "none of $sent requests fails $1" ||
		diag "$(grep -vx good "$work"/load.* "$work"/writer.* | head -n 60)"
}

# --- rows

# rows_check NAME: checks that every acknowledged row exists, and updates the totals. Rows that were written through the
# gateway are read through it. No client may be running.
rows_check() {
	{
		http "$observer" /v1/categories -H "X-Auth-Token: $token" |
			perl -MJSON::PP -0777 -ne 'print "$_->{title}\n" for @{decode_json($_)}'
		sql 'SELECT note FROM notes'
	} | sort >"$work/found"
	sort "$work/rows.api" "$work/rows.sql" | comm -23 - "$work/found" >>"$work/lost"
	rows=$(cat "$work/rows.api" "$work/rows.sql" | wc -l)
	lost=$(sort -u "$work/lost" | wc -l)
	is "$lost" 0 "all $rows rows exist $1" || diag "$(head -n 20 "$work/lost")"
}

# --- recovery

# Each replica finds a broken connection to the database only when it uses it, so one good response is not enough.
serves_again() {
	all_ready && sql 'SELECT 1' || return
	for member in $members; do
		load -k 3 -n 3 -r 5 -s 2 -H "$HOST" "$(address "$member"):80" /healthcheck || return
	done
}
