# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t, its steps and its libraries set and use the variables
# Deploys examples/blog, writes posts and uploads to it, and measures how long it holds requests. Sourced by
# tests/cluster/blog/blog.t.

EXAMPLE=blog
HOST=localhost
READ_PATH=/edition.txt # a static file, so that the time of a request is the time for which it is held
WRITES='post upload'
. tests/lib/project.sh

db_password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
admin_password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
printf 'DB_PASSWORD=%s\nCRON_SECONDS=10\n' "$db_password" >"$project/.env"

# --- deploys

# set_edition NUMBER: changes the project, so that its image serves this number at /edition.txt.
set_edition() {
	echo "$1" >"$project/edition.txt"
	{ cat examples/blog/Dockerfile && echo 'COPY edition.txt ./'; } >"$project/Dockerfile"
}

serves_edition() { # serves_edition NUMBER
	for member in $members; do
		[ "$(http "$member" /edition.txt)" = "$1" ] || return
	done
}

# --- WordPress

# api MACHINE ROUTE [OPTION…]: calls the REST API as the administrator.
api() {
	api_machine=$1 api_route=$2
	shift 2
	http "$api_machine" "/index.php?rest_route=/wp/v2/$api_route" --cookie "$work/cookies" -H "X-WP-Nonce: $nonce" "$@"
}

# install_blog MACHINE: fills in the form of a new WordPress.
install_blog() {
	http "$1" '/wp-admin/install.php?step=2' --max-time 120 --data "weblog_title=Example&user_name=admin" \
		--data "admin_password=$admin_password&admin_password2=$admin_password&admin_email=admin@example.com"
}

write_post() { # write_post NAME MACHINE
	api "$2" 'posts&_fields=slug' --data "status=publish&title=$1&content=$1" | grep -F "\"slug\":\"$1\""
}

write_upload() { # write_upload NAME MACHINE
	echo "$1" | api "$2" 'media&_fields=source_url' --data-binary @- -H 'Content-Type: text/plain' \
		-H "Content-Disposition: attachment; filename=$1.txt" | grep -F "/$1.txt\""
}

# list ROUTE FIELD: prints the field of every item.
list() {
	list_offset=0
	while api "$observer" "$1&per_page=100&orderby=id&offset=$list_offset&_fields=$2" >"$work/page" &&
		jq -er ".[].$2" "$work/page"; do
		list_offset=$((list_offset + 100))
	done
}

# Prints the name of each post, and the content of each upload that the database lists and the web server has.
contents() {
	list posts slug
	list media source_url | sed "s,^http://$HOST/,url = http://$(address "$observer")/," >"$work/urls"
	http "$observer" /edition.txt --config "$work/urls"
}

# written_check NAME: checks that every acknowledged post and upload exists, and updates $lost.
written_check() {
	contents | sort >"$work/found"
	sort "$work/written" | comm -23 - "$work/found" >"$work/missing"
	lost=$(sort -u -o "$work/lost" "$work/lost" "$work/missing" && wc -l <"$work/lost")
	is "$(head -n 20 "$work/missing")" '' \
		"all $(grep -c ^post "$work/written") posts and $(grep -c ^upload "$work/written") uploads exist $1"
}

# Only the service cron publishes a scheduled post. WordPress publishes it at once if it is due within a minute, so the
# post is scheduled for later, and then moved to the past.
cron_publishes() {
	cron_post=$(api "$observer" posts --data 'status=future&title=scheduled&date=2099-01-01T00:00:00' | jq .id)
	on "$observer" exec blog/web -- php -r "require 'wp-load.php';
		\$wpdb->update(\$wpdb->posts, ['post_date_gmt' => '2020-01-01'], ['ID' => $cron_post]);"
	# A run of wp-cron.php that was killed keeps its lock for a minute.
	ok "cron publishes a scheduled post $1" within 150 is_published_when_due "$cron_post" ||
		diag "$(on "$observer" logs blog/cron 2>&1 | tail -n 20)"
}

cron_check() {
	cron_publishes "$1"
	cron_upload=$(grep ^upload "$work/written" | tail -n 1)
	is "$(on "$observer" exec blog/cron -- sh -c "cat wp-content/uploads/*/*/$cron_upload.txt")" "$cron_upload" \
		'and has the latest upload'
}

# is_published_when_due ID: adds the post's event unless it exists, and waits for a run of cron. WordPress keeps all events
# in one row without a lock, so a run that began earlier can overwrite the new event.
is_published_when_due() {
	on "$observer" exec blog/web -- php -r "require 'wp-load.php';
		wp_schedule_single_event(time(), 'publish_future_post', [$1]);" && happens 15 is_published "$1"
}

is_published() { # is_published ID
	[ "$(api "$observer" "posts/$1&_fields=status")" = '{"status":"publish"}' ]
}

serves() {
	[ "$(on "$observer" --json ps blog | jq -r .state | xargs)" = 'ready ready ready' ] || return
	for member in $members; do
		api "$member" users/me || return
	done
}

has_recovered() {
	serves && has_no_problems
}

# --- the pause of a redeploy

# own_ms MACHINE OLD NEW: prints the milliseconds that the container OLD took to stop, and that NEW took to start. The
# stop lasts from the first signal to the exit. The start lasts from the creation until Apache listens, plus the run time
# of the first health check that passes; the time for which Ployz waits between two checks is not part of it.
own_ms() {
	own_listens=$(with_engine "$1" docker logs --timestamps "$3" 2>&1 | awk '/resuming normal operations/ { print $1 }')
	jq -ers --arg old "$2" --arg new "$3" --argjson listens "$(date -d "${own_listens:-never}" +%s%3N)" '
		def events($id; $action): map(select((.Actor.ID | startswith($id)) and (.Action | startswith($action))));
		def ms: .[0].timeNano / 1000000 | floor;
		(events($new; "exec_die") | map(select(.Actor.Attributes.exitCode == "0"))) as $passed |
		(events($new; "exec_start") | map(select(.Actor.Attributes.execID == $passed[0].Actor.Attributes.execID))) as $began |
		([$listens + ($passed | ms) - ($began | ms), ($passed | ms)] | min) as $ready |
		"\((events($old; "die") | ms) - (events($old; "kill") | ms)) \($ready - (events($new; "create") | ms))"' "$work/events"
}

# redeploy_check NAME VERB…: under load, the command replaces web and cron, and fails no request. Reports for how long
# it holds a request, and by how much that exceeds the web container's own stop and start.
redeploy_check() {
	redeploy_name=$1 redeploy_old=$(instance blog web container) redeploy_on=$(machine_of web)
	shift
	start "$work/events" curl -sSN --unix-socket "$lab/$redeploy_on/run/docker.sock" http://engine/events
	events_pid=$started
	clients_start
	replaces 'cron web' "the $redeploy_name replaces web and cron" "$@"
	clients_check "during the $redeploy_name"
	end_pid "$events_pid"

	own=$(own_ms "$redeploy_on" "$redeploy_old" "$(instance blog web container)") ||
		fail "the engine's events show the stop and the start of web" || return
	held=$(held_ms)
	echo "$redeploy_name: held_ms=$held stop_ms=${own% *} start_ms=${own#* } load=$(cut -d ' ' -f 1 /proc/loadavg)"
	echo "# figure held_ms=$held"
	echo "# figure added_ms=$((held - ${own% *} - ${own#* }))"
}
