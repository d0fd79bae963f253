#!/bin/sh
# test: long, 195 s; needs: clients
# `ployzctl protect` on three machines with real engines: the standbys, the healing, other changes meanwhile, and its end.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

has_standbys() { # has_standbys NAMESPACES
	found=$(ctl --json volume ls 2>/dev/null | jq -r 'select(.state == "standby") | .namespace' | sort | xargs)
	[ "$found" = "$1" ] || wrong "the standbys are those of '$found' instead of '$1'"
}

lists() { # lists OBJECT PROTECTED REGEX
	ctl --json protect --dry-run >"$work/list" 2>&1
	jq -e --arg object "$1" --argjson protected "$2" --arg text "$3" \
		'any(.items[]; .object == $object and .protected == $protected and (.detail | test($text)))' "$work/list" >/dev/null ||
		wrong "the list lacks $*: $(jq -c '.items[]' "$work/list")"
}

is_copying() {
	ctl --json lease ls | grep '"namespace":"own"' | grep '"state":"held"' | grep -q '"yields":true'
}

# agentd keeps a volume's size for some seconds, so a refresh just after a write would get the earlier size.
is_measured() { # is_measured NAMESPACE KILOBYTES
	ctl --json volume ls "$1" | jq -es --argjson kb "$2" 'any(.state == "live" and .copy.bytes >= $kb * 1024)'
}

site_is_on() { # site_is_on MACHINES
	[ "$(head_has site | cut -d ' ' -f 2 | sort -u)" = "$(for member in $1; do id_of "$member"; done | sort)" ]
}

# A due run may be in progress.
refresh() {
	within 120 ctl schedule run protect-standby >"$work/out" 2>&1 || wrong "the refresh fails: $(cat "$work/out")"
}

disks_make m2
machines_start 3
gateway=$(address m1):80
journal_on shop m1
journal_on own m1
journal_manifest declined 'm1, m2' | sed 's/perm:/standby: false, &/' >"$work/declined.yaml"
watch_add declined
succeeds deploy -f "$work/declined.yaml"
journal_manifest site 'm1, m2, m3' | sed '/^volumes:/d; s/mounts:.*/replicas: 3/' >"$work/site.yaml"
succeeds deploy -f "$work/site.yaml"
watch_add copy
succeeds branch shop copy --host shop.test=copy.test --yes
succeeds schedule add own --cron @yearly -- volume standby own --rate 300K --on m3
lists replicas false 'nothing replaces'
lists 'volume shop/data' false 'no schedule'
exits_with 2 protect
said 'disk space.*pauses.*waits until the store answers.*shop/data.* on machine m'
exits_with 2 protect --yes --webhook nonsense
[ "$(ctl --json schedule ls | wc -l)" = 1 ] || wrong 'it adds schedules without an answer, or despite a wrong option'
case_result 'it shows the gaps and the costs, and asks' "$work/out"

succeeds protect --yes --every 7d
said 'protected: replicas.*volume shop/data: its standby.*not protected:.*live-restore.*--offsite.*--webhook'
has_standbys shop
lists 'volume declined/data' false declines
lists 'volume own/data' false 'no standby yet'
succeeds protect
within 60 is_healthy || wrong 'it causes a problem'
case_result 'it makes the standbys, except for a branch, a volume that declines and one with a schedule' "$work/out"

journal_on later m1
journal_manifest later 'm1, m2' >"$work/later.yaml"
succeeds deploy -f "$work/later.yaml"
disk_leave "$(volumes_dir m2)" 440
refresh
lists 'volume later/data' false "would leave only .* free on machine $(id_of m2)"
has_standbys shop
disk_free m2
refresh
has_standbys 'later shop'
ballast later 90000
within 30 is_measured later 90000 || wrong 'the new size is not measured'
disk_leave "$(volumes_dir m2)" 440
succeeds schedule run protect-standby
said 'later/data is skipped: .*would leave only'
disk_free m2
case_result 'a later namespace gets its standby, but not while that would fill a disk' "$work/out"

succeeds volume standby declined
exits_with 1 doctor
said 'declined/data is not refreshed.*volume rm declined/data standby'
succeeds volume rm declined/data standby --yes
case_result 'the standby of a volume that declines does not age unseen' "$work/out"

ballast own 6000
start "$work/run" ctl schedule run own
run_pid=$started
within 60 is_copying || wrong 'the refresh does not begin'
succeeds restart own
said 'interrupting the scheduled refresh'
within 60 is_copying || wrong 'the refresh does not continue'
watch_add second
succeeds branch own second --host own.test=second.test --yes
wait "$run_pid" || wrong "the refresh fails: $(cat "$work/run")"
has_standbys 'later own shop'
within 60 is_healthy || wrong 'it causes a problem'
case_result 'a scheduled refresh yields to a deploy and to a branch, and then ends' "$work/out"

turn_off m3
within 60 site_is_on 'm1 m2' || wrong 'the replica is not replaced'
turn_on m3
within 120 is_healthy || wrong 'the old instance is not removed'
said 'ployzctl rebalance site'
succeeds rebalance site
site_is_on 'm1 m2 m3' || wrong 'the step of the note does not work'
case_result 'an outage starts the healing, and the return the clean-up' "$work/out"

succeeds protect --off --dry-run
has_standbys 'later own shop'
succeeds protect --off --yes
has_standbys own
[ "$(ctl --json schedule ls | jq -r .name)" = own ] || wrong 'other schedules are left'
within 60 is_healthy || wrong 'it leaves a problem'
case_result '--off removes its own schedules and standbys' "$work/out"

succeeds protect --yes --every 7d
turn_off m2
exits_with 6 protect --off --yes
said 'standby of volume later/data: machine m2 does not answer'
turn_on m2
within 120 eval 'ctl protect --off 2>&1 | grep -q "volume rm later/data standby"' || wrong 'the remaining standby is not named'
case_result '--off names a standby that it cannot delete' "$work/out"

succeeds schedule rm own
exits_with 6 protect --every 7d --offsite "$work/repository" --recovery-file "$work/absent/recovery"
said 'cannot write the recovery file .*: No such file or directory'
succeeds protect --yes --every 7d --offsite "$work/repository" --recovery-file "$work/recovery" --webhook http://127.0.0.1:9/hook
lists backups true .
lists alerts true 'alert protect'
succeeds alert rm protect
for ns in declined copy second; do
	succeeds ns rm $ns --volumes --yes
done
for member in m3 m2; do
	ctl machine drain $member --yes >"$work/out" 2>&1
	commits machine rm $member --force --yes
done
refresh
lists 'volume shop/data' false 'second machine'
within 60 is_healthy || wrong 'one machine has a problem'
has_lines shop.test one
case_result 'it adds a backup and an alert, and one remaining machine has no problem' "$work/out"

done_testing
