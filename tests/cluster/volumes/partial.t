#!/bin/sh
# test: long, 114 s; needs: clients
# A partial copy shortens the next copy, serves nothing else, and is deleted.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/interrupted.sh

is_interrupted() { # is_interrupted NAMESPACE ARGUMENT…
	interrupted=$1
	shift
	begins "$@"
	kill_program m3 agentd
	leaves_partial "$interrupted"
	partial=$(copies "$interrupted" | grep ^m3/ | sort -V | tail -n 1)
}

disks_make m3
machines_start 3
shop_start dir

touch "$(data_dir "$(live shop)")/empty"
echo old >"$(data_dir "$(live shop)")/a-removed"
is_interrupted shop volume standby shop --on m3 --rate 6M
within 30 ctl doctor || wrong "$(ctl doctor 2>&1)"
! ctl risk m2 2>&1 | grep -e 'shop/data returns' -e --from-standby -e 'volume adopt' || wrong 'risk offers the partial copy'
is_refused 6 'incomplete' volume adopt other/data --on m3 --from "${partial#*/}"
case_result 'a partial standby is listed, is no problem, and is neither offered nor adopted' "$work/out"

rm "$(data_dir "$(live shop)")/a-removed"
echo damage | tee "$(data_dir "$partial")/empty" | dd of="$(data_dir "$partial")/ballast" conv=notrunc status=none
disk_leave_spare "$(volumes_dir m3)" 92
continues shop volume standby shop
said 'continues from a partial copy'
disk_free m3
succeeds volume show shop/data && said 'standby on m3: .*verified'
case_result 'the repetition chooses that machine, needs room only for the rest, and repairs damage' "$work/out"

standby=$(copies shop | grep ^m3/)
cp "$spaces/shop/ballast" "$work/old"
ballast shop $((SIZE_MB * 1024))
is_interrupted shop volume standby shop --rate 6M
cmp -s "$work/old" "$(data_dir "$standby")/ballast" || wrong 'the standby has changed'
superseded=$standby continues shop volume standby shop
succeeds volume rm shop/data standby --yes
within 30 has_copies_on_m3 shop 0 || wrong "the disks have $(copies shop | xargs)"
case_result 'an interrupted refresh leaves the standby as it is, and continues' "$work/out"

STALL_KB=$(((FIRST_MB + 1) * 1024)) stall_streams m3
begins branch shop staging --to m3 --yes
kill_program m3 agentd
release_streams m3
leaves_partial staging
continues staging branch shop staging --to m3 --yes
succeeds ns rm staging --volumes --yes
case_result 'a branch continues' "$work/out"

is_interrupted shop migrate shop/db --to m3 --rate 6M --yes
prunes shop
succeeds schedule add slow --cron '0 0 29 2 *' -- volume standby shop --on m3 --rate 6M
begins schedule run slow
kill_program m3 agentd
within 90 has_partial shop || wrong 'the schedule leaves no partial copy'
sed -i 's/"expires":"2.../"expires":"2001/' "$lab"/m3/state/agentd/copy.shop.*
kill_program m3 agentd
judge_copies shop "$(live shop)" 60
case_result 'a prune deletes a partial copy, and so does its age' "$work/slow.out"

begins migrate shop/db --to m3 --rate 6M --yes --wait 1m
ctl deploy cancel "$(deploy_id "$work/slow.out")" >"$work/out" 2>&1
ends_with 6
judge_copies shop "$(live shop)" 30
begins migrate shop/db --to m3 --rate 4M --yes
disk_fill m3
ends_with 6
judge_copies shop "$(live shop)" 30
disk_free m3
case_result 'a cancellation and a full disk leave none' "$work/slow.out"

is_interrupted shop migrate shop/db --to m3 --rate 6M --yes
continues shop machine drain m2 --all --yes
has_lines shop.test one
case_result 'a drain chooses the machine with the partial copy' "$work/out"
done_testing
