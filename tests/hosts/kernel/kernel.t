#!/bin/sh
# test: long, 11 s; needs: kernel c-tests
# Tests the mesh device with the kernel's WireGuard. It boots a kernel in qemu that runs only tests/unit/meshd/device.c,
# which then uses the kernel's device instead of wireguard-go.
. tests/lib/tap.sh
. tests/lib/fixture.sh

kernel=$BUILD/kernel
command -v qemu-system-x86_64 >/dev/null || skip_all 'qemu is not installed'
[ "$(uname -m)" = x86_64 ] || skip_all 'the kernel is for x86_64'
[ -s "$kernel/vmlinuz" ] || bail 'there is no kernel; run `make check-kernel`'

root=$work/root
mkdir -p "$root/bin" "$root/modules" "$root/proc" "$root/sys" "$root/dev" "$root/run" "$root/tmp"
cp "$(command -v busybox)" "$root/bin/busybox"
cp "$kernel"/ko/* "$root/modules/"
cp "$kernel/modules" "$root/modules/list"
cp "$BUILD/tests/unit/meshd/device" "$root/bin/"
# Copies the program, its libraries and the dynamic loader.
ldd "$BUILD/tests/unit/meshd/device" | grep -o '/[^ ]*' | while read -r library; do
	mkdir -p "$root$(dirname "$library")"
	cp -L "$library" "$root$library"
done
cat >"$root/init" <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
while read -r module; do
	insmod "/modules/$module"
done </modules/list
/bin/device
echo "exit $?"
poweroff -f
END
chmod +x "$root/init"
(cd "$root" && find . | cpio --quiet -o -H newc | gzip -1) >"$work/initrd"

# Uses emulation, because in some virtual machines KVM can be opened but the guest hangs. On a busy machine the emulated
# timer fails the kernel's timer check.
run timeout 240 qemu-system-x86_64 -accel tcg -m 512 -kernel "$kernel/vmlinuz" -initrd "$work/initrd" \
	-append 'console=ttyS0 quiet panic=-1 no_timer_check' -nographic -no-reboot
said=$(printf '%s\n' "$out" | tr -d '\r')
like "$said" '^exit 0$' 'the test ends well'
like "$said" '^# the device is of the kernel$' "with the kernel's device"
is "$(printf '%s\n' "$said" | grep '^not ok')" '' 'and nothing fails'
ok 'its cases' test "$(printf '%s\n' "$said" | grep -c '^ok')" -gt 30
[ "$tap_failed" -eq 0 ] || diag "$said"
done_testing
