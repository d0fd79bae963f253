# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t, its steps and its libraries set and use the variables
# Edits a copy of examples/desk, and ships it under requests and a stream of tasks. Sourced by tests/cluster/desk/desk.t.

EXAMPLE=desk
HOST=localhost
READ_PATH=/health # Django answers it, and queries the database for it
WRITES=ticket
. tests/lib/project.sh

releases=0 broken=0 committed_broken=0 failed_requests=0
# Releases that fail only after their commit, and the requests to their broken page, have their own totals.
regressed=0 rolled_back=0 regressed_requests=0
edition=0 # the number of the last good release, which its front page shows

random_hex() {
	od -An -N16 -tx1 /dev/urandom | tr -d ' '
}

csrf_token=$(random_hex)
printf 'DB_PASSWORD=%s\nSECRET_KEY=%s\nDESK_PASSWORD=open-desk\n' "$(random_hex)" "$(random_hex)" >"$project/.env"

# Sets $cookies to those of a user who has signed in.
sign_in() {
	cookies="csrftoken=$csrf_token; $(http "$observer" / --cookie "csrftoken=$csrf_token" -F "csrfmiddlewaretoken=$csrf_token" \
		-F password=open-desk -o /dev/null -D - | grep -o 'staff=[^;]*')"
}

staff_http() { # staff_http MACHINE PATH [CURL-OPTION…]
	http "$@" --cookie "$cookies"
}

# --- tickets and tasks

# write_ticket NAME MACHINE: submits the form, which queues a task. The name is the subject and the attachment's text.
write_ticket() {
	echo "$1" | staff_http "$2" /tickets -F "csrfmiddlewaretoken=$csrf_token" -F "subject=$1" \
		-F "attachment=@-;filename=$1.txt" -o /dev/null -w '%{http_code} %{redirect_url}' | grep '^302 .*/tickets$'
}

# have_previews FILE: whether the tasks of these tickets have run. The others are listed in $work/missing.
have_previews() {
	staff_http "$observer" /tickets.json | jq -r '.tickets[] | select(.preview == .subject) | .subject' | sort >"$work/found"
	sort "$1" | comm -23 - "$work/found" >"$work/missing"
	! grep . "$work/missing"
}

# worker_check NAME: checks that the task of the latest ticket runs.
worker_check() {
	tail -n 1 "$work/written" >"$work/latest"
	ok "the worker takes tasks $1" within 60 have_previews "$work/latest" ||
		diag "$(on "$observer" logs desk/worker 2>&1 | tail -n 20)"
}

# tasks_check NAME: checks that the task of every acknowledged ticket has run, and sets $lost. Celery looks for the tasks
# of a crashed worker every 100 s, and takes those that are 30 s old.
tasks_check() {
	ok "all $(wc -l <"$work/written") tasks have run $1" within 180 have_previews "$work/written"
	lost=$(wc -l <"$work/missing")
}

# requests_check NAME: stops the clients, and checks their requests and the worker.
requests_check() {
	clients_check "$1"
	failed_requests=$((failed_requests + unanswered))
	worker_check afterwards
}

# --- edits

# edit FILE SCRIPT: changes a file of the project with sed.
edit() {
	sed "$2" "$project/$1" >"$work/edited" || bail "cannot edit $1: sed has failed"
	! cmp -s "$work/edited" "$project/$1" || bail "cannot edit $1: \`$2\` changes nothing"
	cp "$work/edited" "$project/$1"
}

# append FILE LINE…
append() {
	append_to=$project/$1
	shift
	printf '%s\n' "$@" >>"$append_to"
}

# add_migration NAME OPERATION: adds a migration that follows the latest one.
add_migration() {
	migration_last=$(basename -s .py "$project"/tickets/migrations/0*.py | tail -n 1)
	append "tickets/migrations/$1.py" 'from django.db import migrations, models' \
		'class Migration(migrations.Migration):' \
		"    dependencies = [('tickets', '$migration_last')]" \
		"    operations = [$2]"
}

set_edition() { # set_edition NUMBER
	edit tickets/templates/index.html "s,<h1>.*</h1>,<h1>Help desk $1</h1>,"
}

# web_awaits FILE: makes the start of web wait for a file, which the worker creates when it crashes. On a busy computer,
# the worker could otherwise crash only after the commit. The benchmark leaves that to the default times of Ployz.
web_awaits() {
	[ -n "${BENCHMARK-}" ] ||
		append desk/wsgi.py 'import os, time' "while not os.path.exists('$1'):" '    time.sleep(0.2)' 'time.sleep(3)'
}

keep_edits() {
	rm -rf "$work/good" && cp -a "$project" "$work/good"
}

revert_edits() {
	rm -rf "$project" && cp -a "$work/good" "$project"
}

# --- releases

revision() {
	on "$observer" --json ns show desk | jq .revision
}

# enlarge_mesh_buffers MACHINE: gives the UDP sockets of wireguard-go 7 MB, which its newer versions request themselves. The
# spare copy of an image overflows the default size, and a lost SYN holds a request for a second. The kernel's WireGuard has
# no such buffer.
enlarge_mesh_buffers() {
	# shellcheck disable=SC2016 # a Perl program
	inside "$1" perl -MSocket -e '
		my ($PIDFD_OPEN, $PIDFD_GETFD, $SO_RCVBUFFORCE, $BYTES) = (434, 438, 33, 7 << 20);
		for (qx(ss -Huanp)) {
			my ($pid, $fd) = /"wireguard-go",pid=(\d+),fd=(\d+)/ or next;
			open my $socket, "+<&=", syscall $PIDFD_GETFD, syscall($PIDFD_OPEN, 0 + $pid, 0), 0 + $fd, 0 or die "$!\n";
			setsockopt $socket, SOL_SOCKET, $SO_RCVBUFFORCE, $BYTES or setsockopt $socket, SOL_SOCKET, SO_RCVBUF, $BYTES or die "$!\n";
		}'
}

# Whether every committed instance is ready, and every gateway serves the last good release.
serves() {
	[ "$(on "$observer" --json ps desk | jq -r 'select(.committed) | .state' | sort -u)" = ready ] || return
	for member in $members; do
		http "$member" / | grep -F "<h1>Help desk $edition</h1>" || return
	done
}

# ship NAME CODE [OPTION…]: deploys the edited project under requests, and checks the exit code. The output is in
# $work/shipped.
ship() {
	ship_name=$1 ship_expected=$2
	shift 2
	releases=$((releases + 1))
	set_edition $releases
	clients_start
	ship_began=$(uptime_s)
	operate deploy "$@" >"$work/shipped" 2>&1 </dev/null
	ship_code=$? ship_s=$(($(uptime_s) - ship_began))
	if ! is "$ship_code" "$ship_expected" "$ship_name: the deploy exits with $ship_expected" || [ -n "${SHOW-}" ]; then
		diag "$(cat "$work/shipped")"
	fi
	requests_check 'during it'
	echo "$ship_name: deploy_s=$ship_s held_ms=$(held_ms) load=$(cut -d ' ' -f 1 /proc/loadavg)"
}

# ship_working NAME [OPTION…]: ships edits that must be committed. The release may hold requests.
ship_working() {
	ship_name=$1
	shift
	ship "$ship_name" 0 "$@"
	edition=$releases
	keep_edits
	ok 'every gateway serves the new release' within 30 serves
}

ship_good() { # ship_good NAME
	ship_working "$1"
	echo "# figure held_ms=$(held_ms)"
}

# ship_broken NAME CAUSE: ships edits that must not be committed, and reverts them. CAUSE is a regular expression.
ship_broken() {
	broken=$((broken + 1))
	revision_before=$(revision)
	ship "$1" 6
	like "$(tail -n 10 "$work/shipped")" "$2" 'the cause is in the last ten lines'
	revert_edits
	if ! is "$(revision)" "$revision_before" 'nothing is committed'; then
		committed_broken=$((committed_broken + 1))
		ok 'the last good release is deployed again' operate deploy
	fi
	ok 'every gateway serves the last good release' within 60 serves
}

# --- terminals and logs

logs_briefly() {
	ok "  and logs $(wc -l <"$work/shipped") lines, of at most 40" test "$(wc -l <"$work/shipped")" -le 40 ||
		diag "$(cat "$work/shipped")"
}

# on_screen NAME CODE VERB…: like `operate`, on a terminal. The rows that stay, without the builder's, are in $work/screen.
on_screen() {
	screen_name=$1 screen_expected=$2
	shift 2
	with_engine "$builder" in_project env SILENCE="$work/silence" "$PWD/tests/lib/on-screen" \
		ployzctl --dir "$lab/$builder" "$@" >"$work/rows" </dev/null
	screen_code=$?
	awk '/^(sent|machine|namespace) / { building = 0 } !building; /^building service/ { building = 1 }' "$work/rows" >"$work/screen"
	if ! is "$screen_code" "$screen_expected" "$screen_name: exit code $screen_expected" || [ -n "${SHOW-}" ]; then
		diag "$(cat "$work/rows")"
	fi
	echo "$screen_name: rows=$(wc -l <"$work/screen") silence_ms=$(cat "$work/silence")"
}

# Prints the page at the URL in the last row.
last_url_page() {
	curl --silent --fail --noproxy '*' --max-time 10 -H "Host: $HOST" "$(awk 'END { print $1 }' "$work/screen")"
}
