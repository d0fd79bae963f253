#!/bin/sh
# test: long, 18 s
# Tests that the verbs which take a machine away name the hosts that still resolve to it.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

points_to() { # points_to MACHINE
	printf '127.0.0.1 localhost\n%s shop.test\n' "$(address "$1")" >"$work/hosts"
}
doctor_notes() { # doctor_notes TEXT
	on m1 doctor 2>&1 | grep -q "^note: $named, which $1"
}

lab_start 2 --engine fake
points_to m2
mount --bind "$work/hosts" /etc/hosts || bail 'cannot replace /etc/hosts'
named="host shop.test resolves to machine m2 .$(address m2)."
manifest_next "$work/shop.yaml"
on m1 deploy -f "$work/shop.yaml" >"$work/out" 2>&1 || bail "cannot deploy: $(cat "$work/out")"

unlike "$(on m1 doctor 2>&1)" resolves 'doctor accepts a host of an active machine'
like "$(on m1 risk m2 2>&1)" "^warning: $named" 'risk names the host'
unlike "$(on m1 risk m1 2>&1)" resolves '  but not for another machine'
like "$(on m1 machine drain m2 2>&1)" "^warning: $named" 'a drain names it'
ok '  and doctor afterwards' doctor_notes 'is draining'
unlike "$(on m1 machine drain m2 2>&1)" 'gateway' 'the gateway confirms the drain'
on m1 machine activate m2 >"$work/out" 2>&1 || bail "cannot activate m2: $(cat "$work/out")"
fault kill m2 >/dev/null
ok 'doctor names the host of a dead machine' within 30 doctor_notes 'does not answer'
like "$(on m1 machine drain m2 --no-move 2>&1)" 'the gateway of machine m2 does not answer' 'a drain reports a silent gateway'
like "$(on m1 machine rm m2 --force --yes 2>&1)" "^warning: $named" 'the removal names it'
on m1 doctor >"$work/out" 2>&1
is $? 1 '  and doctor fails afterwards'
like "$(cat "$work/out")" "^$named, which was removed and accepts no visitors" '  for that host'
echo '127.0.0.1 localhost' >"$work/hosts"
like "$(on m1 doctor 2>&1)" '^warning: cannot look up 1 of' 'a resolver that cannot be reached is reported'
points_to m1
unlike "$(on m1 doctor 2>&1)" resolves 'the changed record ends the problem'

done_testing
