#!/bin/sh
# test: long, 34 s; needs: clients
# A context with two machines, each with its own sshd and bus password, while the first is switched off.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/lib/sshd.sh

engine_kept
lab_start 2 --engine "$work/engine"
ssh_prepare
for name in $members; do
	sshd_start "$name" "$lab/$name/run/operator.conf" "$(address "$name")"
done
export HOME="$work/home"
bus=$(sed -n 's/^bus = //p' "$lab/m1/run/operator.conf")
echo "restrict,command=\"ployzctl context serve --bus $bus\" $(cat "$ssh_dir/user.pub")" >"$ssh_dir/ci.keys"

ok 'a machine that has joined adds the operator' ployzctl context add prod ssh://root@m2 ssh://root@m1
ok '--machine reaches the other one' ployzctl --context prod --machine m1 lease ls
ok 'an operator for CI is added' ployzctl --context prod operator add ci --namespaces shop --file "$work/ci.conf"
is "$(grep -c '^login = ' "$work/ci.conf")" 0 'its file has no password'
ok 'the job adds its context' ployzctl context add ci ssh://ci@m2 ssh://ci@m1 --from "$work/ci.conf"
ok 'the first host is switched off' fault kill m2
for context in prod ci; do
	run ployzctl --context $context secret set shop/$context -f "$ssh_dir/user.pub"
	like "$code $err" '^0 warning: using ssh://[a-z]*@m1: .*@m2' "context $context works through the second"
done
done_testing
