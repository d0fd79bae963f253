#!/bin/sh
# test: long, 11 s; needs: clients package
# Tests the units of the mesh under systemd, on a kernel without WireGuard. wireguard-go creates the configured device,
# runs as an unprivileged user, and cannot see the files of the other programs.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

device=plt0

lab_begin
lab_machine m1
lab_install m1

journal() {
	on m1 journalctl --no-pager --output=cat -u "ployz-$1.service"
}
run on m1 sh -c 'mkdir -p /etc/ployz &&
	printf "wireguard = userspace\nwireguard-device = %s\n" "$1" >>/etc/ployz/ployz.conf && ployzctl init test' sh "$device"
exits 0 'init'
has_mesh() {
	on m1 ip -6 addr show dev "$device" scope global | grep -q 'inet6 fd'
}
ok "the mesh is on $device" within 60 has_mesh || diag "$(journal wireguard; journal mesh; journal prepare)"
run on m1 ip link show ployz-mesh
exits 1 'no other device was made'
pid=$(on m1 systemctl show --property=MainPID --value ployz-wireguard.service)
like "$(on m1 cat "/proc/$pid/cmdline" | tr '\0' ' ')" "^wireguard-go -f $device " 'the program of the unit is wireguard-go'
seen() { # seen DIRECTORY: lists the directory as the program sees it.
	on m1 nsenter --target "$pid" --mount ls -A "$1" | xargs
}
is "$(seen /run)" 'systemd wireguard' 'it sees nothing of the others in /run'
is "$(seen /var)" 'run tmp' 'nor in /var'
on m1 systemctl kill --signal=TERM ployz-wireguard.service
ended() {
	[ "$(on m1 systemctl show --property=MainPID --value ployz-wireguard.service)" != "$pid" ]
}
ok 'it ends when it is told to' within 30 ended
done_testing
