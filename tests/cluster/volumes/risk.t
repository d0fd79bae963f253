#!/bin/sh
# test: long, 61 s; needs: clients
# A standby or backup that would not work is a problem until its step is taken. `risk` needs only a read-only key, changes nothing,
# and the commands that `machine rm` prints work.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

placed() { # placed MACHINES
	journal_manifest shop "$1" >"$work/shop.yaml"
	journal_deploy shop <"$work/shop.yaml"
}

disks_make m1
disks_make m2
machines_start 2
gateway=$(address m1):80
placed m2
placed 'm1, m2'
append shop.test first
succeeds volume standby shop
succeeds operator add reader --read-only --file "$work/reader.conf"
log=$(ctl events --json)
ployzctl --context "$work/reader.conf" risk m2 >"$work/out" 2>&1 || wrong "risk fails: $(cat "$work/out")"
said 'stops shop.test .*changes continue .*from its standby.*everything back: ployzctl failover m2 warning'
said "failover m2 warning: cannot look up 1 of the routes' hosts: [^:]* yourself \$" # the test's network has no resolver
succeeds risk
said 'm1 - stop - - complete m2 shop.test continue'
[ "$(ctl events --json)" = "$log" ] || wrong 'risk has written to the log'
within 30 is_healthy || wrong "a good standby is reported: $(cat "$work/out")"
case_result 'a read-only key gets the recovery, and nothing changes' "$work/out"

placed m2
reports failover-refused || wrong "no problem: $(cat "$work/out")"
succeeds risk m2
said 'from its standby.* note shop: service db is placed on machine m1'
placed 'm1, m2'
within 30 is_healthy || wrong "the problem stays: $(cat "$work/out")"
case_result 'a standby that the placement excludes is a problem' "$work/out"

succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
fallocate -l 2300M "$(data_dir "$(live shop)")/large" || bail 'cannot enlarge the volume'
within 30 is_healthy || wrong "the room on m1 is not counted: $(cat "$work/out")"
fallocate -l 2G "$(volumes_dir m1)/filler" || bail 'cannot fill the disk of m1'
within 30 reports backup-lacks-room || wrong "no problem: $(cat "$work/out")"
ctl offsite backup >"$work/out" 2>&1 && wrong 'the backup succeeds all the same'
rm "$(data_dir "$(live shop)")/large"
within 30 is_healthy || wrong "the problem stays: $(cat "$work/out")"
append shop.test second
succeeds offsite backup
case_result 'a backup for which no disk has room is a problem before it runs' "$work/out"

fault kill m2 >"$work/fault.out" || bail 'cannot kill m2'
succeeds machine rm --force m2 --yes
said 'stops shop.test .*from its off-site backup'
sed -n 's/^  ployzctl //p' "$work/out" >"$work/commands"
while read -r command; do
	# shellcheck disable=SC2086 # the words of the command
	succeeds $command --yes
done <"$work/commands"
has_lines shop.test 'first second'
case_result 'the commands that machine rm prints lead to the newest data' "$work/out"

done_testing
