#!/bin/sh
# test: long, 30 s; needs: clients
# A volume with the driver btrfs has earlier states too.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_wireguard
need_file_systems btrfs
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

pool=$ENGINE_TMPDIR/pool
pool_make btrfs "$pool" 1G
machines_start 2 --btrfs-pool "$pool"
gateway=$(address m1):80
large_on shop m1 8 'driver: btrfs'
append shop.test one
refreshes shop m2
cp "$spaces/shop/tree" "$work/first.tree"
first=$(date +%FT%T)
sleep 1 # a time includes its whole second
changes_and_refreshes shop m2 2
append shop.test two
rm "$(live_dir shop)/table"
refreshes shop m2
has_count shop m2 1 >/dev/null || wrong "m2 keeps $(copies shop | xargs)"
watch_add copy
succeeds branch shop copy --at "$first" --host shop.test=copy.test --yes
runs_on_tree copy "$work/first.tree"
case_result 'a branch has the data of an earlier time' "$work/out"

succeeds volume restore shop --at "$first" --yes
runs_on_tree shop "$work/first.tree"
case_result 'so has a restore' "$work/out"
done_testing
