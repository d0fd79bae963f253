#!/bin/sh
# test: long, 154 s; needs: clients
# A long copy waits for a cut link, and its repetition continues after the loss of a machine. m3 is the target.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/faults.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/interrupted.sh

returns() { # returns MACHINE
	within 30 fault start "$1"
	within 120 all_answer || bail "$1 does not return: $(cat "$work/answer")"
}

disks_make m2
disks_make m3
machines_start 3
shop_start dir

survives_cut
succeeds volume rm shop/data standby --yes
case_result 'a copy survives 30 s without its link' "$work/slow.out"

begins volume standby shop --on m3 --rate 4M
power_cut m2
leaves_partial shop
is_refused 1 'no standby' migrate shop/db --from-standby --yes
ctl heal --unreachable-for 0s --yes >"$work/out" 2>&1
[ -z "$(live shop)" ] || wrong "the service runs on $(live shop)"
! ctl doctor 2>&1 | grep -e 'ployzctl failover m2' -e --from-standby -e 'volume adopt' || wrong 'doctor offers the partial copy'
returns m2
within 90 answers shop.test /health ready
continues shop volume standby shop --on m3 --wait 1m
succeeds volume rm shop/data standby --yes
case_result 'the source loses power: nothing recovers from the partial copy, and the repetition continues' "$work/out"

# The kernel writes the files of a longer copy to the disk by itself.
cluster_dir=$lab/m3 begins migrate shop/db --to m3 --rate 4M --yes
sync -f "$(volumes_dir m3)"
power_cut m3
returns m3
continues shop migrate shop/db --to m3 --yes --wait 1m
has_lines shop.test one
case_result 'the target loses power while it executes a move, and the repetition continues' "$work/out"
done_testing
