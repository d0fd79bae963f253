#!/bin/sh
# test: long, 120 s; needs: agents feeds-image
# `describe` on the cluster of examples/feeds, with real engines: its size, narrow keys, and an incident.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

LIMIT=4000

need_machines
# The image is built before `apart`, because Debian's mirror is not reachable afterwards.
examples/feeds/image --tar >/dev/null || bail 'cannot build the image'
apart "$0"
. tests/lib/lab.sh

prepare() { # prepare VERB…
	on m1 "$@" >"$work/prepare.log" 2>&1 || bail "cannot run $*: $(cat "$work/prepare.log")"
}
# changed EXPRESSION: writes the example's manifest, edited with sed, to $work/feeds.yaml.
changed() {
	sed "$1" examples/feeds/feeds.yaml >"$work/feeds.yaml"
}
# Prints an overview from standard input without its times.
timeless() {
	sed -E 's/ at [0-9T:.-]+Z//; s/[0-9.]+ (ms|s|min) (old|ago)/AGE/g; s/( requests?) in [0-9]+ s/\1 in PERIOD/'
}

machines_start
PLOYZ_DIR=$lab examples/feeds/image >"$work/prepare.log" 2>&1 || bail "cannot load the image: $(cat "$work/prepare.log")"
printf %s "$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')" >"$work/password"
prepare secret set feeds/db-password -f "$work/password"
prepare secret set feeds/admin-password -f "$work/password"
prepare deploy -f examples/feeds/feeds.yaml
changed 's/POLLING_FREQUENCY: 60/POLLING_FREQUENCY: 30/'
prepare deploy -f "$work/feeds.yaml" --why 'poll more often'
prepare rollback feeds
within 60 has_no_problems || bail "the cluster has problems: $(problems_of m1)"

# --- the example's cluster

run on m1 --json describe
json_size=$(wc -c <"$work/run.out")
is "$(jq -c '[.totals.problems, .totals.observed_machines, .totals.observed_ready, .volumes[0].observed_state]' \
	"$work/run.out")" '[0,3,4,"live"]' 'the JSON has the totals'
run on m1 describe
size=$(wc -c <"$work/run.out")
exits 0 'a healthy cluster'
ok "the text has $size bytes, and the JSON $json_size" test "$size" -le $LIMIT -a "$json_size" -le $LIMIT
echo "# figure describe_kb=$(awk "BEGIN { printf \"%.1f\", $size / 1000 }")"
like "$out" '^observed: 3/3 machines answer, 4/4 replicas ready in 1 namespace' 'it begins with the totals'
like "$out" ', 3 active: m1, m2, m3 \[observed daemons: ok\]$' 'the machines are one group'
like "$out" '^  feeds/web, image ployz-feeds:1, on m., m., m. \[observed: 3/3 ready\]$' 'a service'
like "$out" '^  feeds.localhost/ to feeds/web \[observed: served by 3/3 ' 'the route'
like "$out" '^  feeds/data on m. \[observed: live; no standby; 0 snapshots\] \[status: no off-site copy\]$' 'the volume'
like "$out" 'ago: namespace feeds, revision 3: rollback [a-z2-7]+, by [a-z]' 'a change has its operator'
like "$out" '^    why: poll more often$' 'and its reason'
like "$out" 'ago: secret feeds/db-password set to version 1' 'a secret is a change'
unlike "$out" "$(cat "$work/password")|LEFT OUT|UNKNOWN" 'its value is not shown, and nothing else is missing'
whole=$(timeless <"$work/run.out")
[ -z "${SHOW-}" ] || diag "$out"

# --- narrow keys

prepare operator add reader --read-only --namespaces '*' --file "$work/reader"
prepare operator add tenant --namespaces feeds --file "$work/tenant"
for key in reader tenant; do
	run ployzctl --context "$work/$key" describe
	is "$code $err$(timeless <"$work/run.out")" "0 $whole" "the key $key gets the same overview"
done

# --- an incident

holder=$(on m1 ps feeds | awk '$2 == "db" { print $4 }')
spare=$(others "$holder" | cut -d ' ' -f 1)
prepare volume snapshot feeds/data --name before
prepare volume standby feeds/data --on "$spare"
prepare schedule add nightly --cron '0 3 * * *' -- volume snapshot feeds
changed 's/command: \[env, RUN_MIGRATIONS.*/command: [sh, -c, exit 7]/; s/POLLING_FREQUENCY: 60/POLLING_FREQUENCY: 10/'
run on m1 deploy -f "$work/feeds.yaml" --why 'a bad migration'
isnt "$code" 0 'a deploy fails'
run on m1 describe feeds
like "$out" '^namespace feeds at .*: no problems; a deploy has failed in 1 namespace$' 'the first line has the failure'
like "$out" '^    reason: .*pre_deploy.* 7' 'its reason is shown'
like "$out" "standby on $spare, .* old; 1 snapshot, newest before, .* old\\]" 'the copies have their ages'
like "$out" '^  nightly, 0 3 \* \* \*.*: volume snapshot feeds' 'the schedule is shown'

fault kill "$holder" >/dev/null
# A machine whose link went through the dead one is silent until it has reconnected, and the store elects a leader.
names_failover() {
	run on "$spare" describe
	[ "$code" -eq 1 ] && echo "$out" | grep -q '^observed: 2/3 ' && ! echo "$out" | grep -q 'the store is unreachable' &&
		echo "$out" | grep -q "next: .*\`ployzctl failover $holder\`"
}
within 90 names_failover
tap_result $? "a dead machine's next step is the failover" || diag "$out$err"
like "$out" ", 1 active: $holder \\[observed daemons: no answer\\]" 'the machine has a group of its own'
like "$out" "^  feeds/data on $holder \\[observed: unknown; standby on $spare, .* old; snapshots unknown\\]" \
	'its volume is unknown, and has a standby'
[ -z "${SHOW-}" ] || diag "$out"

fault kill "$(others "$holder" | cut -d ' ' -f 2)" >/dev/null
is_stale() {
	run on "$spare" describe
	[ "$code" -eq 1 ] && echo "$out" | grep -q '^  intent may be stale: the store is unreachable'
}
within 90 is_stale
tap_result $? 'without a quorum, intent is marked as stale' || diag "$out$err"
like "$out" '^  feeds: revision 3, ' 'and is still shown'
[ -z "${SHOW-}" ] || diag "$out"

machines_end
[ "$tap_failed" -eq 0 ]
