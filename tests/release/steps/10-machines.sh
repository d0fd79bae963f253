# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Boots the machines, installs the release, and forms the cluster with its programs.

machine_with_release() {
	lab_machine "$1" docker
	put "$1" release.deb <"$release_deb"
	LAB_DEB=/root/release.deb lab_install "$1"
	lab_image "$1"
	# Remains when the package is upgraded.
	on "$1" cp /usr/bin/ployzctl /root/release-ployzctl
}

boot_pids=
for member in $MEMBERS; do
	machine_with_release "$member" &
	boot_pids="$boot_pids $!"
done
for boot_pid in $boot_pids; do
	wait "$boot_pid" || bail 'cannot prepare the machines'
done
is "$(packages)" 'old old old' 'the machines have the release'
ok_or_bail 'the release creates a cluster' ctl m1 init shop
ok_or_bail 'the release adds two machines' ctl m1 machine add m2 m3
like "$(ctl m1 quorum show 2>&1)" '^the store runs on m., m., m.[,;]' 'the store runs on three machines'
ok_or_bail 'the cluster of the release is healthy' within 120 is_healthy
