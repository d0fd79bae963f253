# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# A lab with real engines, and namespaces whose service `db` appends to a journal in the volume `data`. Sourced by a
# test that has called `apart`.
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/cluster/volumes/judge.sh

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
cluster_dir=$lab/$store
image=journal:1
export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"

# machines_start COUNT [OPTION…]: starts the lab and the watcher, and gives every machine the image.
machines_start() {
	lab_start "$@"
	DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image "$image" || bail 'm1 takes no image'
	within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
	for member in $(others m1); do
		ctl image push "$image" --to "$member" >"$work/push.out" 2>&1 || bail "$(cat "$work/push.out")"
	done
	watch_start
}

# untrack MACHINE: its tracker counts as refused, so that its volumes are frozen for a whole pass.
untrack() {
	mkdir -p "$lab/$1/state/volume"
	: >"$lab/$1/state/volume/tracker.$(stat -c %Hd:%Ld "$lab/$1/engine").refused"
}

# --- namespaces

# journal_manifest NAMESPACE MACHINES: prints a manifest to which more services can be appended.
journal_manifest() {
	cat <<-END
	namespace: $1
	volumes: {data: {owner: "1234:5678", perm: "0750"}}
	services:
	  db:
	    image: $image
	    pull: never
	    user: "1234:5678"
	    command: [/bin/testsvc]
	    restart: always
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [$1.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 500ms}
	    stop_grace: 1s
	    mounts: [{volume: data, target: /data}]
	    placement: {machines: [$2]}
	END
}

# journal_deploy NAMESPACE: deploys the manifest on standard input.
journal_deploy() {
	[ -d "$spaces/$1" ] || watch_add "$1"
	cat >"$spaces/$1/manifest.yaml"
	ctl deploy -f "$spaces/$1/manifest.yaml" >"$spaces/$1/deploy.out" 2>&1 </dev/null &&
		within 30 test -s "$spaces/$1/running" || wrong "the deploy has failed: $(cat "$spaces/$1/deploy.out")"
}

# writer_start NAMESPACE [MACHINES [FILE]]: writes through their gateways, by default through all, and lists the
# acknowledged lines in FILE. writer_stop NAMESPACE ends that.
writer_start() {
	# shellcheck disable=SC2046 # a list of addresses
	start "$spaces/$1/writer.log" perl tests/cluster/volumes/write.pl "$1" "$spaces/$1/${3:-acked}" \
		$(for member in ${2:-$members}; do address "$member"; done)
	echo "$started" >"$spaces/$1/writer"
}

writer_stop() {
	end_pid "$(cat "$spaces/$1/writer")"
}

# ballast NAMESPACE KILOBYTES: replaces the file `ballast` in the live copy with random data.
ballast() {
	head -c "$2K" /dev/urandom >"$spaces/$1/ballast"
	dd if="$spaces/$1/ballast" of="$(data_dir "$(live "$1")")/ballast" bs=1M conv=fsync status=none ||
		wrong 'cannot write the ballast'
}

# migrates NAMESPACE MACHINE: a migration without a fault succeeds, and loses nothing.
migrates() {
	migrates_before=$(live "$1")
	ctl migrate "$1/db" --to "$2" --yes >"$spaces/$1/next.out" 2>&1 </dev/null ||
		wrong "the migration to $2 ended with $?: $(cat "$spaces/$1/next.out")"
	judge_serves "$1" 30
	judge_exit 0 "$migrates_before" "$(live "$1")" "$2"
	judge_data "$1"
}

# prunes NAMESPACE: `volume prune` leaves only the live copy.
prunes() {
	within 30 leaves_live "$1" || wrong "prune leaves $(copies "$1" | xargs): $(cat "$spaces/$1/prune.out")"
}

# A machine marks its copy as replaced only when it has read the commit.
leaves_live() {
	ctl volume prune "$1" --yes >"$spaces/$1/prune.out" 2>&1 </dev/null && has_copies "$1" "$(live "$1")"
}

# --- disks that can fill up, and that lose unsynced data with the power

disk_dirs() { # disk_dirs MACHINE: prints the mount points.
	echo "$lab/$1/engine" "$lab/$1/state/agentd"
}

disk_mount() { # disk_mount DIRECTORY
	mount -o loop,noinit_itable "/run/disks/$(echo "$1" | tr / -)" "$1" && touch "$1" || bail "cannot mount $1"
}

# disks_make MACHINE: puts the data of its engine and of its agentd on file systems of their own. Call it before the lab
# starts. The images are in memory, and disappear with the test's mount namespace.
disks_make() {
	mkdir -p /run/disks
	for disk in $(disk_dirs "$1"); do
		mkdir -p "$disk"
		mkfs.ext4 -q -m 0 -J size=8 "/run/disks/$(echo "$disk" | tr / -)" 4G >/dev/null || bail 'cannot make a disk'
		disk_mount "$disk"
		rmdir "$disk/lost+found"
	done
}

# disk_fill MACHINE: leaves no space for volumes. disk_free MACHINE frees it.
disk_fill() {
	fill_dir=$(volumes_dir "$1")
	sync -f "$fill_dir"
	fallocate -l 4G "$fill_dir/filler" 2>/dev/null
	! head -c 64M /dev/zero >>"$fill_dir/filler" 2>/dev/null || bail "cannot fill the disk of $1"
}

disk_free() {
	rm "$(volumes_dir "$1")/filler"
}

# disk_leave DIRECTORY MEGABYTES: leaves that much space on its file system.
disk_leave() {
	rm -f "$1/filler"
	sync -f "$1"
	fallocate -l "$(($(df -m --output=avail "$1" | tail -n 1) - $2))M" "$1/filler" || bail "cannot fill $1"
	sync -f "$1"
}

# disk_leave_spare DIRECTORY MEGABYTES: leaves that much for a standby or a branch, beyond the tenth that these keep free.
disk_leave_spare() {
	disk_leave "$1" $(($2 + $(df -m --output=size "$1" | tail -n 1) / 10))
}

# Unmounts the disk in every mount namespace that has inherited it. While one has it, a new mount would get the file
# system that was shut down.
disk_release() { # disk_release DIRECTORY
	while disk_user=$(grep -ls " $1 " /proc/[0-9]*/mounts | head -n 1 | cut -d / -f 3) && [ -n "$disk_user" ]; do
		nsenter --target "$disk_user" --mount --pid umount "$1" || return
	done
	[ -z "$(losetup --associated "/run/disks/$(echo "$1" | tr / -)")" ]
}

# power_cut MACHINE: turns off a machine that has disks. They lose what has not been synced.
power_cut() {
	power_pid=$(boot_pid "$1")
	fault kill "$1" && within 60 gone "$power_pid" || bail "cannot turn off $1"
	for disk in $(disk_dirs "$1"); do
		# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH
		perl -e 'open my $disk, "<", $ARGV[0] or die "$!\n"; ioctl $disk, 0x8004587d, my $flags = pack "L", 2 or die "$!\n"' \
			"$disk" || bail "cannot shut down $disk"
		within 60 disk_release "$disk" || bail "cannot unmount $disk"
		disk_mount "$disk"
	done
}

# --- a provider's snapshots

turn_off() { # turn_off MACHINE
	off_pid=$(boot_pid "$1")
	fault kill "$1" >"$work/fault.out" && within 60 gone "$off_pid" || bail "cannot turn off $1"
}

turn_on() { # turn_on MACHINE
	fault start "$1" >"$work/fault.out" || bail "cannot turn on $1"
}

disk_save() { # disk_save MACHINE: copies the disk of a running machine at one instant.
	rm -rf "$lab.saved-$1"
	fault pause "$1" && cp -a "$lab/$1" "$lab.saved-$1" && fault resume "$1" || bail "cannot copy the disk of $1"
}

disk_load() { # disk_load MACHINE ORIGINAL: gives a machine that is off the saved disk of ORIGINAL.
	rm -rf "${lab:?}/$1"
	cp -a "$lab.saved-$2" "$lab/$1" || bail "cannot replace the disk of $1"
}

# journal_on NAMESPACE MACHINE: deploys it there, writes `one`, and then allows all machines.
journal_on() {
	journal_manifest "$1" "$2" >"$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
	sed -i /placement:/d "$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
	append "$1.test" one
}
