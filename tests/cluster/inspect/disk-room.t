#!/bin/sh
# test: long, 14 s; needs: clients
# One ext4 holds a machine's engine, store and daemons. It is a problem from 90 %, with what takes its room, and the
# printed steps free room also when it is full. ENGINE=podman tests that engine.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh
apart "$0"
. tests/lib/lab.sh

disk=$work/disk
mkdir "$disk"
mkfs.ext4 -q -m 0 -b 4096 -J size=4 "$work/ext4" 4G >/dev/null || bail 'cannot make the disk'
mount -o loop,noinit_itable "$work/ext4" "$disk" || bail 'cannot mount the disk'
at_end "umount -l '$disk'"
for part in engine podman state; do
	mkdir -p "$disk/$part" "$lab/m1/$part"
	mount --bind "$disk/$part" "$lab/m1/$part" || bail "cannot mount $part"
	at_end "umount -l '$lab/m1/$part'"
done

free_mib() {
	df --output=avail -m "$disk" | tail -n 1
}
# A sync gives some blocks back.
fill() {
	fallocate -l "$(($(free_mib) - 1))M" "$disk/filler-$1"
	for _ in 1 2 3; do
		dd if=/dev/zero bs=4k >>"$disk/filler-$1" 2>/dev/null
		sync -f "$disk"
	done
}
has_room() {
	sync -f "$disk"
	[ "$(free_mib)" -ge 2 ]
}
deploy_web() { # deploy_web VERSION
	DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image "localhost/app:$1" && on m1 deploy -f - <<-END
	namespace: shop
	volumes: {data: {}}
	services:
	  web: {image: 'localhost/app:$1', command: [testsvc], stop_grace: 100ms, mounts: [{volume: data, target: /data}]}
	END
}
reported() { # prints the problems of disks, as the daemons report them.
	on m1 --json status | jq '.observation[].status.problems[] | select(.kind == "disk-full")'
}
engine_says() { # engine_says REGEX
	reported | jq -r 'select(.object == "the container engine") | "\(.what); \(.next)"' | grep -E "$1"
}

fallocate -l "$(($(free_mib) - 350))M" "$disk/filler"
lab_start 1 --forward none ${ENGINE:+--engine "$ENGINE"}
ok 'a deploy works on a disk that is nearly full' deploy_web 1
ok 'and another' deploy_web 2
is "$(reported | jq -c '[.advisory, .device]' | sort -u)" "[true,\"$(mountpoint -d "$disk")\"]" \
	'all its problems are advisory, and name one device'
ok 'the volume gets data' on m1 exec shop/web -- busybox dd if=/dev/urandom of=/data/file bs=1M count=12
like "$(on m1 volume snapshot shop 2>&1)" '512 MiB must stay free' 'a snapshot may not take the reserve'
rm "$disk/filler"
ok 'and works with more room' on m1 volume snapshot shop

fill 1
ok 'agentd reports what takes the room' within 120 engine_says \
	'is full .* holds other files 3.. GiB, volumes 12 MiB, snapshots and old copies 12 MiB, images .* the store '
is "$(reported | jq .advisory | sort -u)" null 'a full disk is not advisory'
said=$(engine_says .)
like "$said" 'volume prune.*image prune --keep 1' 'the step names both commands'
like "$(sh -c "$(echo "$said" | cut -d '`' -f 2)")" '12M.*/_data/file$' 'its search for files runs'
ok 'image prune works' on m1 image prune --keep 1 --yes
ok 'and frees room' within 30 has_room
fill 2
ok 'volume prune works' on m1 volume prune --yes
ok 'and frees room' within 30 has_room

rm "$disk"/filler*
is "$(reported)" '' 'the problems end with their cause'
done_testing
