#!/bin/sh
# Two installed systems become one cluster by the commands of README, and nobody writes a configuration. Each is a machine
# with its own systemd; a cable connects them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/machine.sh

machine_is_possible || skip_all "$machine_reason"
command -v wireguard-go >/dev/null || skip_all 'wireguard-go is not installed'
[ -e /dev/net/tun ] || skip_all 'there is no /dev/net/tun'
tests/setup/machine -l "$BUILD/setup.log" "$BUILD/machine" "$BUILD"/bin/* || bail 'no tree for the machine'

file=/etc/ployz/ployz.conf

# installed N: boots machine N with Ployz on it. machine_choose N: `machine` means this one.
installed() {
	machine_name=plt-$$-$1 machine_outside=''
	machine_make "$BUILD/machine"
	make -s install BUILD="$BUILD" DESTDIR="$machine_disk/root" >"$work/install.log" 2>&1 || bail "$(cat "$work/install.log")"
	cp "$(command -v nats-server)" "$machine_disk/root/usr/sbin/nats-server"
	cp "$(command -v wireguard-go)" "$machine_disk/root/usr/bin/wireguard-go"
	machine_boot || bail "machine $1 does not boot: $(tail -n 20 "$machine_disk/console")"
	machine systemd-sysusers ployz.conf
	eval "disk_$1=$machine_disk outside_$1=$machine_outside init_$1=$machine_pid"
	# `machine_make` has registered what removes it.
	at_end "machine_choose $1"
}
machine_choose() {
	machine_name=plt-$$-$1
	eval "machine_disk=\$disk_$1 machine_outside=\$outside_$1 machine_pid=\$init_$1"
}
explain() {
	diag "$(machine systemctl list-units --all --plain --no-legend 'ployz*')"
	diag "$(machine journalctl --no-pager --output=short-monotonic -n 40 -u 'ployz*')"
}
is_ready() {
	[ "$(machine systemctl is-active ployz-meshd.service)" = active ]
}
has_mesh() {
	machine ip -6 addr show dev ployz-mesh scope global | grep -q 'inet6 fd'
}
both_are_members() {
	[ "$(machine ployzctl --json machine ls | grep -o '"life_cycle":"active"' | wc -l)" = 2 ]
}

installed 1
first=$machine_pid
installed 2
nsenter -t "$first" -n ip link add eth0 type veth peer name eth0 netns "$machine_pid" || bail 'no cable'
for i in 1 2; do
	machine_choose $i
	machine ip addr add "10.9.0.$i/24" dev eth0
	machine ip link set eth0 up
done

# --- the first machine
machine_choose 1
run machine ployzctl init test
exits 0 'init'
like "$err" 'mesh available for further machines: ' 'prints which mesh there is'
is "$(machine cat $file)" 'wireguard = auto' 'and records it'
run machine ip link show ployz-trial
exits 1 'the device on trial is gone'
run machine systemctl enable --now ployz.target
exits 0 'start'
ok 'the first machine is ready' within 90 is_ready || explain
ok 'with a mesh' has_mesh || explain
run machine ployzctl machine invite
exits 0 'machine invite' || diag "$err"
token=$out

# --- the second machine
machine_choose 2
run machine ployzctl join "$token"
exits 0 'join' || diag "$err"
is "$(machine cat $file)" 'wireguard = auto' 'records the mesh'
run machine systemctl enable --now ployz.target
exits 0 'start'
ok 'the second machine is ready' within 90 is_ready || explain
machine_choose 1
ok 'both are members' within 60 both_are_members || diag "$(machine ployzctl machine ls)"
done_testing
