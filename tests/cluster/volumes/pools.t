#!/bin/sh
# test: long, 130 s; needs: clients
# Tests the driver btrfs on Docker (m1) and Podman (m2): conversions, moves, quotas and a pool that is not mounted. The
# engine of m1 is on an XFS, where the driver dir uses reflinks. MB is the size of the standby that is refreshed.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

MB=${MB:-64}

need_wireguard
need_file_systems btrfs xfs
command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

manifest() { # manifest VOLUME-KEYS [MACHINES]
	journal_manifest shop "${2:-m1, m2}" | sed "s/data: {/&$1, /" >"$work/shop.yaml"
}

converts() { # converts DRIVER
	manifest "driver: $1"
	succeeds deploy -f "$work/shop.yaml"
	said "converted from [a-z]* to $1"
	judge_serves shop 30
	judge_data shop
	[ "$(stat -c '%u:%g %a' "$(data_dir "$(live shop)")")" = '1234:5678 750' ] || wrong 'the owner or the mode is lost'
	prunes shop
}

branches() { # branches REGEX
	cp "$spaces/shop/acked" "$spaces/staging"
	succeeds branch shop staging --yes --host shop.test=staging.test
	said "$1"
	append staging.test branch
	judge_data staging
	succeeds ns rm staging --volumes --yes
}

waits_for_pool() {
	ctl ps shop 2>&1 | grep -q 'cannot start the container'
}

lists_nested() {
	ctl volume ls shop 2>&1 | grep -q 'inner: it is a nested subvolume'
}

has_bases() { # has_bases COUNT
	[ "$(find "$pool" -mindepth 2 -maxdepth 2 -name '.base.*' | wc -l)" -eq "$1" ]
}

used_mb() {
	sync -f "$1" && df -m --output=used "$1" | tail -n 1
}

pool=$ENGINE_TMPDIR/pool
pool_make btrfs "$pool" $((MB * 4 + 1024))M
pool_make xfs "$lab/m1/engine" 1G
machines_start 2 --engine "$PWD/tests/cluster/volumes/engine" --btrfs-pool "$pool"
gateway=$(address m1):80
manifest 'driver: dir' m1
journal_deploy shop <"$work/shop.yaml"
writer_start shop
judge_serves shop 30
ballast shop 65536

before=$(used_mb "$lab/m1/engine")
succeeds volume snapshot shop/data --name linked
[ "$(used_mb "$lab/m1/engine")" -lt $((before + 16)) ] || wrong 'the snapshot shares no blocks'
ctl volume export shop/data --snapshot linked 2>"$work/out" | tar -xO ./ballast | cmp -s - "$spaces/shop/ballast" ||
	wrong 'the snapshot differs'
succeeds volume show shop/data && said 'snapshot linked on m1: made by the file system'
succeeds volume rm shop/data linked --yes
case_result 'on XFS, a snapshot of a dir shares its blocks' "$work/out"

ballast shop 4096
converts btrfs
[ -d "$pool/$(live shop)" ] || wrong 'the live copy is not in the pool'
case_result 'a deploy converts dir to btrfs on one machine' "$work/out"

for machine in m2 m1 m2; do
	migrates shop "$machine"
	prunes shop
	[ "$(find "$pool" -mindepth 2 -maxdepth 2)" = "$pool/$(live shop)" ] || wrong "the pools have $(ls -A "$pool"/*)"
	btrfs subvolume show "$pool/$(live shop)" | grep -q 'Parent UUID:.*[0-9a-f]-' || wrong 'it is not made from a stream'
	case_result "a subvolume moves to $machine, by btrfs receive" "$spaces/shop/next.out"
done

standby_has_ballast() {
	cmp -s "$pool/$(copies shop | grep '^m1/')/ballast" "$pool/$(live shop)/ballast" || wrong 'the standby differs'
}

received_bytes() {
	inside m1 cat /proc/net/dev | awk '$1 == "ployz-mesh:" { print $2 }'
}

ballast shop $((MB * 1024))
succeeds volume standby shop/data --on m1
standby_has_ballast
# Each machine keeps its base after the command has ended.
within 30 has_bases 2 || wrong "the pools have $(ls -A "$pool"/*)"
perl -e 'open my $file, "+<", $ARGV[0] or die "$!\n";
	for (my $page = 0; $page < (-s $file) / 8192; $page += 100) { seek $file, $page * 8192, 0; print $file "x" x 8192 }' \
	"$pool/$(live shop)/ballast"
before=$(received_bytes)
succeeds volume standby shop/data --on m1
sent=$(($(received_bytes) - before))
diag "the refresh of $MB MB with 1 % changed has sent $sent bytes"
[ "$sent" -ge $((MB * 1048576 / 100)) ] && [ "$sent" -le $((MB * 1048576 / 20)) ] || wrong "the refresh has sent $sent bytes"
standby_has_ballast
succeeds volume show shop/data && said 'standby on m1: made by the file system'
succeeds volume rm shop/data standby --yes
within 30 has_bases 0 || wrong "the pools have $(ls -A "$pool"/*)"
ballast shop 4096
case_result 'a btrfs standby is refreshed with what has changed' "$work/out"

btrfs subvolume create "$pool/$(live shop)/inner" >/dev/null || bail 'cannot create a subvolume'
within 90 lists_nested || wrong 'volume ls does not report the subvolume'
for verb in 'volume snapshot shop/data --name nested' 'volume standby shop/data --on m1' 'migrate shop/db --to m1 --yes'; do
	# shellcheck disable=SC2086 # the words of a command
	is_refused 6 'inner.*subvolume' $verb
done
btrfs subvolume delete "$pool/$(live shop)/inner" >/dev/null || bail 'cannot delete the subvolume'
journal_manifest nest m1 | sed 's/data: {/&driver: btrfs, /' >"$work/nest.yaml"
journal_deploy nest <"$work/nest.yaml"
nest=$pool/$(live nest)
btrfs subvolume create "$nest/inner" >/dev/null || bail 'cannot create a subvolume'
succeeds ns rm nest --volumes --yes
[ ! -e "$nest" ] || wrong 'the volume stays'
case_result 'a nested subvolume is refused by its name, and removed with its volume' "$work/out"

watch_add staging
cp "$spaces/shop/ballast" "$spaces/staging"
branches 'namespace shop is not paused'
converts dir
branches 'the writers were frozen'
converts btrfs
case_result 'Podman branches and converts with both drivers' "$work/out"

migrates shop m1
prunes shop
manifest 'driver: btrfs, quota: 16M'
is_refused 6 'has no quotas' deploy -f "$work/shop.yaml"
btrfs quota enable "$pool" && btrfs quota rescan -w "$pool" >/dev/null || bail 'cannot enable quotas'
succeeds deploy -f "$work/shop.yaml"
writer_stop shop
! dd if=/dev/urandom of="$pool/$(live shop)/large" bs=1M count=32 conv=fsync 2>"$work/out" || wrong 'the quota has no effect'
said 'quota exceeded'
manifest 'driver: btrfs'
succeeds deploy -f "$work/shop.yaml"
dd if=/dev/urandom of="$pool/$(live shop)/large" bs=1M count=32 conv=fsync 2>"$work/out" || wrong 'the quota stays'
case_result 'a quota limits the volume until it is removed' "$work/out"

manifest 'driver: zfs'
is_refused 6 'zfs' deploy -f "$work/shop.yaml"
said 'btrfs.*dir'
inside m2 mount -t tmpfs none "$pool/m2"
is_refused 6 'm2, the pool .* is not a directory on a mounted btrfs' migrate shop/db --to m2 --yes
watch_add other
journal_manifest other m2 | sed 's/data: {/&driver: btrfs, /' >"$work/other.yaml"
ctl deploy -f "$work/other.yaml" >"$work/out" 2>&1 </dev/null && wrong 'a volume is created outside the pool'
said 'not a directory on a mounted btrfs.*(; | next )'
[ -z "$(inside m2 ls -A "$pool/m2")" ] || wrong 'something is written in place of the pool'
inside m2 umount "$pool/m2"
succeeds deploy -f "$work/other.yaml"
case_result 'zfs, and a pool that is not btrfs, are refused' "$work/out"

# The pool is mounted after the boot, as a disk that is attached late would be.
writer_start shop
fault kill m1
mv "$pool/m1" "$pool/away"
within 30 fault start m1
within 90 waits_for_pool && [ ! -s "$spaces/shop/running" ] || wrong 'the service starts without its pool'
rmdir "$pool/m1" && mv "$pool/away" "$pool/m1" || wrong "something is written in place of the pool: $(ls "$pool/m1")"
judge_serves shop 90
judge_data shop
case_result 'a service waits for its pool'
done_testing
