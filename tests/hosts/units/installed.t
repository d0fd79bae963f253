#!/bin/sh
# test: long, 66 s; needs: clients package
# Three installed systems become one cluster with three stores using only the documented commands, without editing a
# configuration. One is rebooted and one is removed. Each is a machine with its own systemd; a switch connects them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

file=/etc/ployz/ployz.conf

# The functions below act on $machine.
explain() {
	lab_explain $machine
}
is_ready() {
	[ "$(on $machine systemctl is-active ployz-meshd.service)" = active ]
}
has_mesh() {
	on $machine ip -6 addr show dev ployz-mesh scope global | grep -q 'inet6 fd'
}
both_are_members() {
	[ "$(on $machine ployzctl --json machine ls | grep -o '"life_cycle":"active"' | wc -l)" = 2 ]
}
store_is() {
	[ "$(on $machine systemctl is-active ployz-store.service)" = "$1" ]
}
as_user() {
	as_name=$1
	shift
	on $machine setpriv --reuid "$as_name" --regid "$as_name" --init-groups "$@"
}

lab_begin
for machine in m1 m2 m3; do
	lab_machine $machine podman
	lab_install $machine
done

# --- the first machine
machine=m1
run on $machine ployzctl init test
exits 0 'init'
like "$err" 'machines can be added: the mesh will use ' 'prints which mesh there is'
is "$(on $machine grep wireguard $file)" 'wireguard = auto' 'and records it'
run on $machine ip link show ployz-trial
exits 1 'the device on trial is gone'
ok 'the first machine is ready' within 90 is_ready || explain
ok 'with a mesh' has_mesh || explain
run on $machine ployzctl machine invite
exits 0 'machine invite' || diag "$err"
token=$out

# --- the second machine
machine=m2
run on $machine ployzctl join --no-start "$token"
exits 0 'join --no-start' || diag "$err"
is "$(on $machine systemctl is-active ployz.target)" inactive 'starts nothing'
is "$(on $machine grep wireguard $file)" 'wireguard = auto' 'records the mesh'
run on $machine systemctl enable --now ployz.target
exits 0 'start'
ok 'the second machine is ready' within 90 is_ready || explain
machine=m1
ok 'both are members' within 60 both_are_members || diag "$(on $machine ployzctl machine ls)"

# --- the third machine
run on $machine ployzctl machine invite
token=$out
machine=m3
run on $machine ployzctl join "$token"
exits 0 'join' || { diag "$err"; explain; }
like "$out" '^the store runs on m1, (m2, m3|m3, m2), and tolerates the loss of one' 'ends with three stores' ||
	{ diag "$err"; explain; machine=m1; explain; bail 'the store has not grown'; }
is "$(on $machine systemctl is-enabled ployz.target)" enabled 'and has enabled the units'
for i in 1 2 3; do
	machine=m$i
	ok "machine $i runs a store" store_is active || explain
	is "$(lab_failed $machine)" '' 'and has no failed unit'
done
ok 'the local bus can read the list of stores' as_user ployz-nats test -r /run/ployz/remotes/remotes.conf
ok 'but cannot replace it' as_user ployz-nats test ! -w /run/ployz/remotes
for secret in /run/ployz/store/store.conf /var/lib/ployz/meshd/quorum.json; do
	ok "$secret has the password of the routes" on $machine grep -q password $secret
	ok 'and other users cannot read it' as_user ployz-nats test ! -r $secret
done
machine=m1
ok 'every replica is current' within 30 on $machine ployzctl quorum show || explain

# --- a reboot
machine=m3
lab_reboot m3 || bail 'machine 3 does not boot again'
ok 'after a reboot the third machine is ready' within 90 is_ready || explain
ok 'and runs its store' store_is active || explain
machine=m1
ok 'every replica is current again' within 60 on $machine ployzctl quorum show || diag "$(on $machine ployzctl quorum show 2>&1)"

# --- the removal of a machine with a store
run on $machine ployzctl machine drain m2
exits 0 'machine drain' || diag "$err"
run on $machine ployzctl machine rm --yes m2
exits 0 'machine rm' || { diag "$err"; explain; }
like "$out" '^the store runs on m1 alone' 'leaves one store for two machines'
ok 'that store is usable' within 30 on $machine ployzctl quorum show || explain
is "$(lab_failed $machine)" '' 'machine 1 has no failed unit'
for i in 2 3; do
	machine=m$i
	ok "machine $i has stopped its store" within 30 store_is inactive || explain
	is "$(lab_failed $machine)" '' 'and has no failed unit'
done

# --- a join after which the store cannot grow
machine=m1
for name in m1 m3; do
	run on $machine ployzctl machine label $name --zone north
done
run on $machine ployzctl machine invite
token=$out
machine=m4
lab_machine m4 podman
lab_install m4
run on $machine ployzctl join "$token"
exits 0 'a join succeeds although the migration is refused' || { diag "$err"; explain; }
like "$err" 'machine m3 shares zone north with m1' 'it prints the reason'
like "$out" 'runs on m1 alone: .* run `ployzctl quorum set 3`' 'and the next step'
done_testing
