#!/bin/sh
# Three installed systems become one cluster with three stores by the commands of README, and nobody writes a
# configuration. One is rebooted and one is removed. Each is a machine with its own systemd; a bridge connects them.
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
	echo "m$1" >"$machine_disk/root/etc/hostname"
	machine_boot || bail "machine $1 does not boot: $(tail -n 20 "$machine_disk/console")"
	machine systemd-sysusers ployz.conf
	machine_note "$1"
	# `machine_make` has registered what removes it.
	at_end "machine_choose $1"
}
machine_note() {
	eval "disk_$1=$machine_disk outside_$1=$machine_outside init_$1=$machine_pid"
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
store_is() {
	[ "$(machine systemctl is-active ployz-store.service)" = "$1" ]
}
failed_units() {
	machine systemctl list-units --failed --plain --no-legend 'ployz*' 2>&1
}
as_user() {
	as_name=$1
	shift
	machine setpriv --reuid "$as_name" --regid "$as_name" --init-groups "$@"
}
# connect N: connects the chosen machine to the bridge.
connect() {
	nsenter -t "$switch" -n ip link add "port$machine_pid" up master lan type veth \
		peer name eth0 address "02:00:00:00:00:0$1" netns "$machine_pid" || bail 'no cable'
	machine ip addr add "10.9.0.$1/24" dev eth0
	machine ip link set eth0 up
}

start "$work/switch.log" unshare --net sh -c 'ip link add lan up type bridge && echo ready && exec sleep infinity'
switch=$started
within 10 grep -q ready "$work/switch.log" || bail "no bridge: $(cat "$work/switch.log")"
for i in 1 2 3; do
	installed $i
	connect $i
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
run machine ployzctl join --no-start "$token"
exits 0 'join --no-start' || diag "$err"
is "$(machine systemctl is-active ployz.target)" inactive 'starts nothing'
is "$(machine cat $file)" 'wireguard = auto' 'records the mesh'
run machine systemctl enable --now ployz.target
exits 0 'start'
ok 'the second machine is ready' within 90 is_ready || explain
machine_choose 1
ok 'both are members' within 60 both_are_members || diag "$(machine ployzctl machine ls)"

# --- the third machine
run machine ployzctl machine invite
token=$out
machine_choose 3
run machine ployzctl join "$token"
exits 0 'join' || { diag "$err"; explain; }
like "$out" '^the store runs on m1, m2, m3, and tolerates the loss of one' 'ends with three stores' ||
	{ diag "$err"; explain; machine_choose 1; explain; bail 'the store has not grown'; }
is "$(machine systemctl is-enabled ployz.target)" enabled 'and has enabled the units'
for i in 1 2 3; do
	machine_choose $i
	ok "machine $i runs a store" store_is active || explain
	is "$(failed_units)" '' 'and has no failed unit'
done
ok 'the local bus can read the list of stores' as_user ployz-nats test -r /run/ployz/remotes/remotes.conf
ok 'but cannot replace it' as_user ployz-nats test ! -w /run/ployz/remotes
for secret in /run/ployz/store/store.conf /var/lib/ployz/meshd/quorum.json; do
	ok "$secret has the password of the routes" machine grep -q password $secret
	ok 'and other users cannot read it' as_user ployz-nats test ! -r $secret
done
machine_choose 1
ok 'every replica is current' within 30 machine ployzctl quorum show || explain

# --- a reboot
machine_choose 3
machine_reboot
rebooted=$?
machine_note 3
[ $rebooted = 0 ] || bail 'machine 3 does not boot again'
connect 3
ok 'after a reboot the third machine is ready' within 90 is_ready || explain
ok 'and runs its store' store_is active || explain
machine_choose 1
ok 'every replica is current again' within 60 machine ployzctl quorum show || diag "$(machine ployzctl quorum show 2>&1)"

# --- the removal of a machine with a store
run machine ployzctl machine drain m2
exits 0 'machine drain' || diag "$err"
run machine ployzctl machine rm --yes m2
exits 0 'machine rm' || { diag "$err"; explain; }
like "$out" '^the store runs on m1 alone' 'leaves one store for two machines'
ok 'that store is usable' within 30 machine ployzctl quorum show || explain
is "$(failed_units)" '' 'machine 1 has no failed unit'
for i in 2 3; do
	machine_choose $i
	ok "machine $i has stopped its store" within 30 store_is inactive || explain
	is "$(failed_units)" '' 'and has no failed unit'
done

# --- a join after which the store cannot grow
machine_choose 1
for name in m1 m3; do
	run machine ployzctl machine label $name --zone north
done
run machine ployzctl machine invite
token=$out
installed 4
connect 4
run machine ployzctl join "$token"
exits 0 'a join succeeds although the migration is refused' || { diag "$err"; explain; }
like "$err" 'machine m3 shares zone north with m1' 'it prints the reason'
like "$out" 'runs on m1 alone: .* run `ployzctl quorum set 3`' 'and the next step'
done_testing
