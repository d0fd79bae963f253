#!/bin/sh
# test: long, 66 s; needs: clients
# Backs up the databases of one namespace from the full machine m2. When m2 is dead, they return one after the other on
# m1, which has room for one copy of each: `data` from its standby, and `plain` and `pooled` from the backup.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_wireguard
need_file_systems btrfs
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

service() { # service NAME MACHINES [MOUNT]
	cat <<-END
	  $1: {image: "$image", pull: never, command: [/bin/testsvc], ports: {http: {port: 8080}}, stop_grace: 1s,
	    routes: [{http: {port: http, hosts: [$1.test]}}], placement: {machines: [$2]}, mounts: [${3-}]}
	END
}

deploys() { # deploys MACHINES
	{
		printf '%s\n' 'namespace: shop' 'volumes: {data: {}, plain: {}, pooled: {driver: btrfs}}' services:
		service healthy m1
		service web "$1"
		for volume in data plain pooled; do
			service "$volume" "$1" "{volume: $volume, target: /data}"
		done
	} >"$work/shop.yaml"
	succeeds deploy -f "$work/shop.yaml"
}

healthy_instance() {
	engine_has m1 | grep shop.healthy
}

# A standby then need not leave a tenth of the disk.
export PLOYZ_DISK_AMPLE=1M
pool=$ENGINE_TMPDIR/pool
pool_make btrfs "$pool" 128M
for machine in m1 m2; do
	disks_make "$machine"
	pool_make btrfs "$pool/$machine" 512M
done
machines_start 2 --btrfs-pool "$pool"
gateway=$(address m1):80
deploys m2
deploys 'm1, m2'
head -c 32M /dev/urandom >"$work/ballast"
for volume in data plain pooled; do
	append "$volume.test" "$volume"
	cp "$work/ballast" "$(data_dir "m2/ployz.shop.$volume")"
done
before=$(healthy_instance) || bail 'service healthy does not run'

disk_leave "$lab/m2/engine" 20
disk_leave "$pool/m2" 20
succeeds offsite set "$ENGINE_TMPDIR/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds offsite backup
case_result 'a backup uses the room of another machine' "$work/out"

disk_leave "$lab/m1/engine" 115
succeeds volume standby shop/data --on m1
said 'but not for a refresh'
fault kill m2
within 90 is_unlisted m2 || bail 'm2 is not missed'
commits migrate shop/data --from-standby --yes
said 'itself becomes volume shop/data'
has_lines data.test data
case_result 'a failover succeeds while other volumes are lost' "$work/out"

append data.test later
disk_leave "$lab/m1/engine" 115
disk_leave "$pool/m1" 115
for volume in plain pooled; do
	commits offsite restore "shop/$volume" --yes
	[ "$volume" = pooled ] || said 'the download itself becomes volume plain.* itself becomes volume shop/plain'
	has_lines "$volume.test" "$volume"
	copy=$(find "$(volumes_dir m1)" -maxdepth 1 -name "ployz.shop.$volume*" -printf %f)
	cmp -s "$work/ballast" "$(data_dir "m1/$copy")/ballast" || wrong "m1 has not just one complete copy: $copy"
	case_result "volume $volume returns from the backup" "$work/out"
done

has_lines data.test 'data later'
within 30 answers web.test /health ready || wrong 'the lost replica does not return'
[ "$(healthy_instance)" = "$before" ] || wrong 'the healthy service is replaced'
case_result 'the last recovery starts the lost replica, and none touches the others'
done_testing
