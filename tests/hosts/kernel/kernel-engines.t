#!/bin/sh
# test: long, 1200 s; needs: kernel clients package; background: the guest's clock counts instructions
# Boots Debian 13 with its own kernel in qemu, without a network, and prints the results of tests/hosts/kernel/kernel-guest.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

command -v qemu-system-x86_64 >/dev/null || skip_all 'qemu is not installed'
[ "$(uname -m)" = x86_64 ] || skip_all 'the kernel is for x86_64'
LAB_BARE=yes lab_begin
lab_tree=$(tests/setup/tree virtual 13) || bail 'cannot make the tree of Debian 13'

# The package is installed before the boot, because the emulation is slow.
make_disk() {
	mkdir -p "$lab/m1/upper" "$lab/m1/work" "$lab/m1/cgroups" "$guest_root" &&
		mount -t overlay -o "lowerdir=$lab_tree,upperdir=$lab/m1/upper,workdir=$lab/m1/work" plt-lab "$guest_root" &&
		cp "$BUILD/deb/12"/ployz_*.deb "$guest_root$LAB_DEB" && lab_offline m1 dpkg --install $LAB_DEB &&
		lab_offline m1 systemctl disable docker.service containerd.service &&
		cp --parents tests/lib/tap.sh tests/lib/fixture.sh tests/hosts/kernel/kernel-guest "$guest_root/root" || return
	echo m1 >"$guest_root/etc/hostname"
	echo '127.0.0.1 localhost m1' >"$guest_root/etc/hosts"
	rm -f "$guest_root/etc/resolv.conf"
	echo 'nameserver 127.0.0.9' >"$guest_root/etc/resolv.conf"
	cat >"$guest_root/etc/systemd/system/guest.service" <<-'END'
	[Unit]
	Wants=multi-user.target
	After=multi-user.target
	SuccessAction=poweroff-immediate
	FailureAction=poweroff-immediate
	[Service]
	User=root
	WorkingDirectory=/root
	ExecStart=sh -c 'tests/hosts/kernel/kernel-guest 2>&1 | cat >/dev/ttyS1'
	END
	mkfs.ext4 -q -d "$guest_root" "$lab/disk" 8G
}

guest_root=$(lab_root m1)
make_disk >"$work/out" 2>&1 || bail "cannot make the disk: $(cat "$work/out")"
# tests/hosts/kernel/kernel.t gives the reasons for the emulation and for no_timer_check. With -icount, the guest's clock
# counts its instructions, so that a slow or busy host causes no timeout in it. For the same reason, qemu has a limit
# of processor time.
speed='mitigations=off init_on_alloc=0'
start "$work/qemu.log" prlimit --cpu=2700 qemu-system-x86_64 -accel tcg -icount 0 -m 1536 -nic none -display none -no-reboot \
	-uuid 00000000-0000-4000-8000-00000000000a -kernel "$lab_tree"/boot/vmlinuz-* -initrd "$lab_tree"/boot/initrd.img-* \
	-drive "file=$lab/disk,format=raw,if=virtio,cache=unsafe" -serial "file:$work/console" -serial "file:$work/results" \
	-append "root=/dev/vda rw console=ttyS0 panic=-1 no_timer_check $speed systemd.firstboot=off systemd.unit=guest.service"
wait "$started"
tr -d '\r' <"$work/results"
grep -q '^1\.\.' "$work/results" || bail "the guest has not finished: $(tail -n 30 "$work/qemu.log" "$work/console")"
! grep -q '^not ok' "$work/results"
