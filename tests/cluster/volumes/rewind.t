#!/bin/sh
# test: long, 141 s; needs: clients
# A disk that has gone back in time overwrites no standby and expires no backup, until an operator has chosen the data.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# takes_step NAMESPACE VERB: runs the command with that verb that `doctor` prints.
takes_step() {
	exits_with 1 doctor
	# shellcheck disable=SC2046 # the words of the command
	succeeds $(grep -o "\`ployzctl $2 $1/[^\`]*" "$work/out" | head -n 1 | cut -d ' ' -f 2-) --yes
}

all_serve() {
	for ns in shop blog wiki news; do
		within 90 answers $ns.test /health ready || wrong "$ns does not serve"
	done
}

machines_start 2
gateway=$(address m1):80
for ns in shop blog wiki news; do
	journal_on $ns m2
done
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *' --keep last=1
succeeds offsite backup
disk_save m2
within 60 is_healthy || wrong "the pause leaves a problem: $(cat "$work/out")"
for ns in wiki news; do
	append $ns.test two
	succeeds offsite backup $ns
done
for ns in shop blog; do
	append $ns.test two
	succeeds volume standby $ns
done
turn_off m2
turn_on m2
all_serve
within 60 is_healthy || wrong "doctor: $(cat "$work/out")"
succeeds volume standby shop
case_result 'a power cut is no rewind' "$work/out"

turn_off m2
disk_load m2 m2
turn_on m2
all_serve
has_lines shop.test one
within 60 reports volume-rewound || wrong "no problem: $(cat "$work/out")"
is_refused 6 'is older than its standby' volume standby shop
exits_with 1 volume ls wiki
said 'is older than its off-site backup'
exits_with 7 offsite backup
said 'cannot remove old backups: volume .* has gone back in time'
succeeds volume snapshot shop --name later
is_refused 6 'is older than its standby' volume standby shop
case_result 'the standby stays, also after further captures, and backups continue' "$work/out"

append shop.test other
takes_step shop 'volume restore'
has_lines shop.test 'one two'
grep -qsx other "$(volumes_dir m2)"/*shop*/_data/journal || wrong 'the replaced data is deleted'
succeeds volume standby shop
case_result 'one command takes the standby, and keeps the older data' "$work/out"

takes_step wiki 'offsite restore'
has_lines wiki.test 'one two'
case_result 'one command takes the backup, although a later one has the older data' "$work/out"

takes_step blog 'volume accept'
kept=$(grep -o 'before-rewind-[0-9]*' "$work/out" | head -n 1)
has_lines blog.test one
succeeds volume standby blog
exits_with 1 doctor
[ "$(grep -c 'is older than' "$work/out")" -eq 1 ] || wrong "news is not the only problem: $(cat "$work/out")"
succeeds volume restore blog "$kept" --yes
has_lines blog.test 'one two'
case_result 'one command accepts the older data, and keeps the standby as a snapshot' "$work/out"

turn_off m2
succeeds failover m2 --yes
said 'volume news/data had gone back in time'
has_lines news.test 'one two'
has_lines wiki.test 'one two'
succeeds offsite backup
case_result 'a failover takes the backup from before the rewind, and retention resumes' "$work/out"

done_testing
