# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/desk/desk.t and its libraries set and use the variables
# Deletes rows under `protect` and requests, and brings them back with the recipe of the README. Then switches the database's
# machine off.

states_since() { # states_since SECONDS: prints the number of the database's states since that time.
	on "$observer" --json volume show desk/db | jq --argjson since "$1" '[.states[] | select(.at[:19] + "Z" | fromdate > $since)] | length'
}

has_refreshes() { # has_refreshes COUNT SECONDS
	[ "$(states_since "$2")" -ge "$1" ]
}

await_refreshes() { # await_refreshes COUNT
	within_slow_pause=5
	within $(($1 * 60 + 60)) has_refreshes "$1" "$(date +%s)"
	await_code=$?
	unset within_slow_pause
	return $await_code
}

subjects() {
	staff_http "$observer" /tickets.json | jq -r '.tickets[].subject' | sort
}

# Runs the recipe for this time, and agrees to its questions.
recipe() (
	# shellcheck disable=SC2317,SC2329 # the recipe calls it
	ployzctl() {
		case $1 in
		exec) command ployzctl --dir "$lab/$observer" "$@" ;;
		*) command ployzctl --dir "$lab/$observer" "$@" --yes ;;
		esac
	}
	sed -n '/^## Bring back deleted rows/,/^## /s/^    //p' examples/desk/README.md | sed "s/14:02/$1/" >"$work/recipe"
	[ "$(wc -l <"$work/recipe")" -le 5 ] && cd "$work" || exit
	set -e
	# shellcheck disable=SC1091 # it is made above
	. ./recipe
)

# Beside other tests, a pause can last a second, for which the default budget permits one refresh in five minutes. The benchmark
# keeps that default.
if [ -z "${BENCHMARK-}" ]; then
	edit compose.yaml '/^volumes:$/,$s/^  db:$/  db: {x-ployz: {pause_budget: 5m}}/'
	ok 'the database accepts long pauses' operate deploy
	keep_edits
fi
ok 'the cluster is protected' on "$observer" protect --yes
clients_start
deleted_up_to=$(on "$observer" exec desk/db -- psql -Atc 'SELECT max(id) FROM tickets_ticket' </dev/null)
tasks_check 'before rows are deleted'
ok 'a refresh follows' await_refreshes 1
before_deletion=$(date '+%F %T')
subjects >"$work/subjects"
sleep 1 # a time includes its whole second
ok 'rows are deleted' on "$observer" exec desk/db -- psql -c "DELETE FROM tickets_ticket WHERE id <= $deleted_up_to"
isnt "$(subjects | comm -13 - "$work/subjects")" '' '  and the site lacks them'
ok 'ten refreshes follow' await_refreshes 10
run recipe "'$before_deletion'"
exits 0 'the recipe succeeds' || diag "$out$err"
requests_check 'meanwhile'
subjects >"$work/subjects"
is "$(sort "$work/written" | comm -23 - "$work/subjects")" '' 'all rows are back, and no later one is lost'

dead=$(machine_of db)
[ "$dead" != "$observer" ] || observer=$(others "$dead" | cut -d ' ' -f 1)
builder=$observer
# shellcheck disable=SC2016 # a Perl program
start "$work/acknowledged" perl -e '$| = 1; open my $file, "<", shift or die; seek $file, 0, 2;
	for (; ; sleep 1) { print time, " $_" while <$file>; seek $file, 0, 1 }' "$work/written"
timer_pid=$started
clients_start
ok 'two more refreshes follow' await_refreshes 2
sleep 20 # the power fails late in an interval
cut_s=$(date +%s)
ok "$dead is switched off" fault kill "$dead"
clients_stop
end_pid "$timer_pid"
all_members=$members
members=$(others "$dead")
ok 'the failover succeeds' on "$observer" failover "$dead" --yes
ok 'the other gateways serve' within 30 serves
subjects >"$work/subjects"
lost_s=$(awk -v cut="$cut_s" 'NR == FNR { has[$1]; next } !($2 in has) { print cut - $1 + 1; exit }' "$work/subjects" "$work/acknowledged")
echo "# figure lost_s=${lost_s:-0}"
ok "it loses the writes of ${lost_s:-0} s, which is less than a minute" test "${lost_s:-0}" -lt 60
have_previews "$work/written" >/dev/null
cp "$work/found" "$work/written"

members=$all_members
ok "$dead is switched on" fault start "$dead"
ok 'a sweep cleans it up' within 120 on "$observer" deploy sweep desk
ok 'the protection is turned off' within 120 on "$observer" protect --off --yes
