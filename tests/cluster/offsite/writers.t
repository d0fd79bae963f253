#!/bin/sh
# test: long, 87 s; needs: offsite clients
# A removed machine that is turned on again writes to the same repository. Its backups are not those of the cluster.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

use() { # use MACHINE
	cluster_dir=$lab/$1 gateway=$(address "$1"):80
}

has_backups() { # has_backups COUNT
	count=$(ctl offsite ls 2>"$work/warnings" | grep -c shop)
	[ "$count" -eq "$1" ] || wrong "the repository has $count backups instead of $1: $(ctl offsite ls 2>&1)"
}

machines_start 2
use m1
journal_on shop m1
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *' --keep last=1
succeeds offsite backup
turn_off m1
use m2
succeeds failover m1 --yes
succeeds machine rm --force m1 --yes
append shop.test two
succeeds offsite backup
has_backups 1
case_result 'the chain continues after recover' "$work/out"

turn_on m1
use m1
within 90 answers shop.test /health ready
append shop.test other
within 60 ctl volume snapshot shop --name ready >"$work/out" 2>&1 || wrong "$(cat "$work/out")"
exits_with 7 offsite backup
said 'cannot remove old backups: another writer'
turn_off m1
use m2
has_backups 2
side=$(ctl offsite ls 2>&1 | sed -n 's/.* \([a-z0-9]*\) (another writer)$/\1/p')
succeeds offsite restore shop/data --yes
said "another writer has a newer backup of namespace shop.*--side $side"
has_lines shop.test 'one two'
case_result 'the other writer expires nothing, and a restore only names its backup' "$work/out"

exits_with 7 offsite backup
has_backups 3
reports offsite-forked || wrong "no problem: $(cat "$work/out")"
succeeds offsite choose --yes
succeeds offsite backup
has_backups 2
! reports offsite-forked || wrong 'the problem stays'
case_result 'retention stops until a side is chosen' "$work/out"

succeeds offsite restore shop/data --side "$side" --yes
has_lines shop.test 'one other'
case_result 'the backup of the other side stays readable' "$work/out"

done_testing
