#!/bin/sh
# test: soak, 900 s; needs: clients offsite; alone: it must end within 30 minutes
# A protected cluster on three small disks gets a year's releases and previews, and no command that cleans up. Each of ROUNDS (30)
# rounds has a preview, a broken release and five good ones, each with MB (24) MiB of new files in its image. The last line has:
#
#   deploys        the runs of `deploy`, including those of previews and of broken releases
#   failed         the good deploys, branches and removals of previews that have failed
#   failed_writes  the writes that the database has not acknowledged, or has lost
#   peak_disk_pct  the highest use of a disk
#   growth         the largest ratio between the end and the middle: of each disk, the daemons' memory, and the bytes of `status`
#   false_alarms   the problems that the alert has sent before a disk has passed its limit
#
# With the defaults, the images would fill a disk in round 16, and the old ones take a tenth of it in round 3.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

need_machines
apart "$0"
. tests/lib/lab.sh
. tests/hosts/platforms/registry.sh
. tests/soak/ageing/cluster.sh
. tests/soak/ageing/figures.sh

ROUNDS=${ROUNDS:-30}
MB=${MB:-24}
RELEASES_PER_ROUND=5
DISK_MAX_PCT=85
GROWTH_MAX=1.15
ROUNDS_MAX_S=1620 # leaves three of the 30 minutes for the last checks

deploys=0 failed=0 committed_broken=0
began=$(uptime_s)

elapsed_s() {
	echo $(($(uptime_s) - began))
}

has_time() {
	[ "$(elapsed_s)" -lt $ROUNDS_MAX_S ]
}

# change VERB…: runs a command as a CI job does, which waits for a schedule that holds the lease.
change() {
	has_time || return
	timeout $((ROUNDS_MAX_S + 1 - $(elapsed_s))) ployzctl --dir "$lab/m1" "$@" --yes --wait 5m >"$work/change.out" 2>&1 </dev/null
}

succeeds() { # succeeds VERB…
	has_time || return
	change "$@" && return
	diag "at $(elapsed_s) s, \`$*\` has ended with $?: $(tail -n 12 "$work/change.out")"
	failed=$((failed + 1))
	return 1
}

# prepare TAG [ARGUMENT]: publishes a new image, and writes the manifest of its release.
prepare() {
	has_time || return
	publish "$1" "$MB"
	shop_manifest "$@" >"$work/shop.yaml"
	deploys=$((deploys + 1))
}

release() { # release TAG NAMESPACE
	prepare "$1" && succeeds deploy -f "$work/shop.yaml" --namespace "$2" || return
	within 30 serves "$2" "$1" || fail "$2 serves release $1"
}

broken_release() { # broken_release TAG
	prepare "$1" --exit=3 || return
	! change deploy -f "$work/shop.yaml" && grep -q 'code 3' "$work/change.out" && return
	diag "the broken release $1: $(tail -n 12 "$work/change.out")"
	committed_broken=$((committed_broken + 1))
}

run_round() { # run_round NUMBER
	succeeds branch shop "pr-$1" --host "shop.test=pr-$1.test" && release "pr-$1" "pr-$1"
	broken_release "$1.broken"
	for patch in $(seq $RELEASES_PER_ROUND); do
		release "$1.$patch" shop
	done
	succeeds ns rm "pr-$1" --volumes
}

has_run() { # has_run SCHEDULE: whether it has run again after the set-up, and has last succeeded.
	on m1 --json schedule ls | jq -c --arg name "$1" 'select(.name == $name) | [.runs[] | select(.outcome != "running")][-1]' >"$work/run"
	cat "$work/run" && jq -e '.number > 1 and .outcome == "succeeded"' "$work/run"
}

[ "$ROUNDS" -ge 2 ] || bail "cannot run $ROUNDS rounds: the middle needs at least 2"
unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY
export PLOYZ_IMAGE_WAIT=30s
cluster_begin
disks_watch
publish base 0
release 0 shop || bail 'the first deploy has failed'
cluster_protect
writers_start

for round in $(seq "$ROUNDS"); do
	run_round "$round"
	has_time || break
	echo "# round $round at $(elapsed_s) s; the disks have $(disks_pct | xargs) %"
	# An early reboot leaves the daemons time to grow again before the middle.
	[ "$round" -ne $((ROUNDS / 10 + 1)) ] || reboot_spare
	[ "$round" -ne $((ROUNDS / 2)) ] || measure >"$work/middle"
done
ok "all rounds end within $ROUNDS_MAX_S s" has_time
measure >"$work/end"
writers_stop

for schedule in shop/report protect-standby offsite; do
	ok "the schedule $schedule runs" within 30 has_run $schedule || diag "$(on m1 schedule show $schedule 2>&1 | tail -n 20)"
done
ok 'the flood has exceeded the limit of its log' has_flooded
ok 'the alert reaches its webhook' alert_works
is "$committed_broken" 0 'each broken release fails, because its container exits'
is "$failed" 0 'no good deploy, branch or removal fails'
failed_writes=$(writes_failed | wc -l)
is "$failed_writes" 0 "none of $(cat "$work"/writes.* | wc -l) writes fails or is lost" || diag "$(writes_failed | head)"
peak=$(disks_peak_pct)
ok "no disk passes $DISK_MAX_PCT %" test "$peak" -le $DISK_MAX_PCT || diag "$(disks_contents)"
diag "$(ratios)"
growth=$(largest_ratio)
ok "nothing grows by more than a factor of $GROWTH_MAX" awk "BEGIN { exit !($growth > 0 && $growth <= $GROWTH_MAX) }"
false_alarms=$(alarms_false | wc -l)
is "$false_alarms" 0 'there is no false alarm' || diag "$(alarms_false | head -n 20)"

machines_end
echo "ageing: deploys=$deploys failed=$failed failed_writes=$failed_writes peak_disk_pct=$peak growth=$growth" \
	"false_alarms=$false_alarms"
[ "$tap_failed" -eq 0 ]
