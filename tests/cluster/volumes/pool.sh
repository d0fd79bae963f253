# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# File systems on loop devices, which disappear with the mount namespace of a test that has called `apart`.

# pool_make TYPE DIRECTORY SIZE: mounts a new btrfs or xfs there. Its image is sparse, and has no name.
pool_make() {
	pool_image=$(mktemp "$ENGINE_TMPDIR/image.XXXXXX") && truncate -s "$3" "$pool_image" && mkdir -p "$2" &&
		"mkfs.$1" -q "$pool_image" >"$work/mkfs.out" 2>&1 && mount -o loop "$pool_image" "$2" ||
		bail "cannot make a file system of type $1: $(cat "$work/mkfs.out")"
	rm "$pool_image"
	at_end "umount -l $2"
}

# Skips the test unless the kernel can mount these types of file system.
need_file_systems() {
	for type; do
		grep -qw "$type" /proc/filesystems || modprobe -q "$type" || skip_all "the kernel has no $type"
	done
}
