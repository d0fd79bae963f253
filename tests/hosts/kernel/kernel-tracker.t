#!/bin/sh
# test: long, 1500 s; needs: kernel; background: the guests have no time limits but generous ones
# Tests the tracker on the kernels of Debian 12 and 13: its faults on a loop device, and a short run of freezes on a
# partition and on LVM. The guests see this machine's files read-only. SUITES selects the kernels.
. tests/lib/tap.sh
. tests/lib/fixture.sh

command -v qemu-system-x86_64 >/dev/null || skip_all 'qemu is not installed'
[ "$(uname -m)" = x86_64 ] || skip_all 'the kernels are for x86_64'
disks=${ENGINE_TMPDIR:-$work}

make_initrd() { # make_initrd KERNEL
	rm -rf "$work/root"
	mkdir -p "$work/root/bin" "$work/root/host"
	cp "$(command -v busybox)" "$work/root/bin/"
	cp -r "$1/modules" "$work/root/"
	cat >"$work/root/init" <<-END
	#!/bin/busybox sh
	/bin/busybox --install -s /bin
	for module in /modules/*; do insmod \$module; done
	mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
	exec switch_root /host /usr/bin/env -C $PWD BUILD=$BUILD PATH=/usr/sbin:/usr/bin tests/hosts/kernel/tracker-guest
	END
	chmod +x "$work/root/init"
	(cd "$work/root" && find . | cpio --quiet -o -H newc) >"$work/initrd"
}

# tests/hosts/kernel/kernel.t gives the reasons for the emulation and for no_timer_check.
boot() { # boot KERNEL
	rm -f "$disks/disk" "$work/results"
	truncate -s 4G "$disks/disk"
	printf '%s\n' 'start=2048, size=2G' 'size=400M' 'size=500M' | sfdisk --quiet "$disks/disk"
	prlimit --cpu=3000 qemu-system-x86_64 -accel tcg -smp 2 -m 1536 -nic none -display none -no-reboot \
		-kernel "$1/vmlinuz" -initrd "$work/initrd" -drive "file=$disks/disk,format=raw,if=virtio,cache=unsafe" \
		-virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
		-serial "file:$work/console" -serial "file:$work/results" \
		-append 'console=ttyS0 panic=-1 no_timer_check mitigations=off init_on_alloc=0' </dev/null
	said=$(tr -d '\r' <"$work/results")
}

for suite in ${SUITES:-bookworm trixie}; do
	[ -s "$BUILD/kernel-$suite/vmlinuz" ] || bail "there is no kernel of $suite; run \`make check-kernel\`"
	make_initrd "$BUILD/kernel-$suite"
	boot "$BUILD/kernel-$suite"
	diag "$said"
	like "$said" '^faults: 0$' "$suite: each fault is caught"
	like "$said" '^partition: 0$' '  the copies from a partition are right'
	like "$said" '^LVM: 0$' '  and those from LVM'
	is "$(grep -A 40 -E 'BUG|WARNING: CPU|Oops|blocked for more' "$work/console")" '' '  the kernel reports no fault'
done
done_testing
