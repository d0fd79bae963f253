#!/bin/sh
# test: long, 108 s; needs: clients
# A btrfs stream keeps its rate, and waits for a cut link.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_wireguard
need_file_systems btrfs
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/interrupted.sh

pool=$ENGINE_TMPDIR/pool
pool_make btrfs "$pool" 1G
machines_start 3 --btrfs-pool "$pool"
shop_start btrfs
survives_cut
grep -Eq ' at [2-4][.0-9]* ?Mi?B?/s' "$work/slow.out" || wrong 'the rate is not limited'
case_result 'a stream keeps its rate, and survives 30 s without its link' "$work/slow.out"
done_testing
