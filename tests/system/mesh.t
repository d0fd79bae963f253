#!/bin/sh
# The units of the mesh, in a machine with its own systemd and a kernel without WireGuard: wireguard-go makes the device that
# the configuration names, as its own user and with nothing of the others in sight.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/machine.sh

device=plt0

machine_is_possible || skip_all "$machine_reason"
command -v wireguard-go >/dev/null || skip_all 'wireguard-go is not installed'
[ -e /dev/net/tun ] || skip_all 'there is no /dev/net/tun'
tests/setup/machine -l "$BUILD/setup.log" "$BUILD/machine" "$BUILD"/bin/* || bail 'no tree for the machine'
machine_make "$BUILD/machine"
make -s install BUILD="$BUILD" DESTDIR="$machine_disk/root" >"$work/install.log" 2>&1 || bail "$(cat "$work/install.log")"
cp "$(command -v nats-server)" "$machine_disk/root/usr/sbin/nats-server"
cp "$(command -v wireguard-go)" "$machine_disk/root/usr/bin/wireguard-go"
machine_boot || bail "the machine does not boot: $(tail -n 20 "$machine_disk/console")"

journal() {
	machine journalctl --no-pager --output=cat -u "ployz-$1.service"
}
run machine sh -c 'systemd-sysusers ployz.conf && mkdir -p /etc/ployz &&
	printf "wireguard = userspace\nwireguard-device = %s\n" "$1" >>/etc/ployz/ployz.conf && ployzctl init test' sh "$device"
exits 0 'init'
machine systemctl start --no-block ployz.target
has_mesh() {
	machine ip -6 addr show dev "$device" scope global | grep -q 'inet6 fd'
}
ok "the mesh is on $device" within 60 has_mesh || diag "$(journal wireguard; journal mesh; journal prepare)"
run machine ip link show ployz-mesh
exits 1 'no other device was made'
pid=$(machine systemctl show --property=MainPID --value ployz-wireguard.service)
like "$(machine cat "/proc/$pid/cmdline" | tr '\0' ' ')" "^wireguard-go -f $device " 'the program of the unit is wireguard-go'
seen() { # seen DIRECTORY: what the program sees there
	machine nsenter --target "$pid" --mount ls -A "$1" | xargs
}
is "$(seen /run)" 'systemd wireguard' 'it sees nothing of the others in /run'
is "$(seen /var)" 'run tmp' 'nor in /var'
machine systemctl kill --signal=TERM ployz-wireguard.service
ended() {
	[ "$(machine systemctl show --property=MainPID --value ployz-wireguard.service)" != "$pid" ]
}
ok 'it ends when it is told to' within 10 ended
done_testing
