#!/bin/sh
# test: gate, 22 s
# `init` and `machine add` with a real sshd that behaves like that of a new cloud server, and tokens behind NAT.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/meshd.sh
. tests/lib/second.sh
. tests/lib/join.sh
. tests/lib/sshd.sh

export HOME="$work/home"

# advises STATUS: the account ci runs no command.
advises() {
	echo "command=\"echo Log in as admin.; echo; exit $1\" $(cat "$ssh_dir/user.pub")" >"$ssh_dir/ci.keys"
}

init() {
	ployzctl init prod ssh://ci@new --dry-run "$@"
}

add() {
	ployzctl --context "$work/operator.conf" machine add ci@new "$@"
}

first_begin
ssh_prepare
sshd_start new "$work/operator.conf"

for verb in init add; do
	advises 142
	echo "* $(cat "$ssh_dir/user.pub")" >"$ssh_dir/known"
	run $verb
	like "$code $(echo "$err" | tr '\n' ' ')" '^3 .*Host key verification failed' "$verb refuses a changed host key"
	: >"$ssh_dir/known"
	run $verb --ssh-option StrictHostKeyChecking=yes
	is "$code $(cat "$ssh_dir/known")" '3 ' '  and an unknown one if the operator demands that'
	run $verb
	like "$(cat "$ssh_dir/known")" ssh-ed25519 '  and otherwise records it'
	like "$err" "ci@new: the login answers 'Log in as admin.' .*; name an account" "  shows the server's advice"
	exits 6 '  and fails'
	advises 0
	run $verb
	like "$err" 'Log in as admin' '  also if the login ends with status 0'
done

# --- machine 2 reaches the first one only at 192.0.2.1, which no interface has

endpoints() { # endpoints CONTEXT [OPTION…]
	context=$1
	shift
	ployzctl --context "$context" machine invite "$@" >"$work/token" 2>"$work/err" || cat "$work/err"
	guest read "$(cat "$work/token")" | sed -n 's/^endpoints* //p' | xargs
}

machine_new 2
ip route add 192.0.2.0/24 dev eth0
at 2 ip route add 192.0.2.0/24 via 10.9.0.1
nft -f - <<'END' || bail 'cannot translate addresses'
table ip provider {
	chain private { type filter hook prerouting priority raw; ip saddr 10.9.0.2 ip daddr 10.9.0.1 drop; }
	chain inbound { type nat hook prerouting priority -100; ip daddr 192.0.2.1 dnat to 10.9.0.1; }
	chain ssh { type nat hook output priority -100; ip daddr 192.0.2.1 dnat to 127.0.0.1; }
}
END
printf 'Host public\nHostName 192.0.2.1\nPort %s\n' "$sshd_port" >>"$ssh_dir/config"
echo "* $(cat "$ssh_dir/host.pub")" >"$ssh_dir/known"
ployzctl context add public ssh://root@public --operator ann >"$work/out" 2>&1 &&
	ployzctl context add forwarded ssh://root@new --operator bob >"$work/out" 2>&1 || bail "$(cat "$work/out")"

own=10.9.0.1:51820
is "$(endpoints "$work/operator.conf")" $own 'the machine knows only its private address'
is "$(endpoints "$work/operator.conf" --endpoint 192.0.2.1)" "$own 192.0.2.1:51820" '--endpoint adds one'
is "$(endpoints public --endpoint '[2001:db8::1]:7')" "$own [2001:db8::1]:7" '  in place of the ssh host'
is "$(endpoints public --endpoint 10.9.0.1)" $own '  but not twice'
for value in name.example 127.0.0.1 0.0.0.0 192.0.2.1:70000; do
	run add --endpoint $value
	like "$code $err" '^2 .*cannot use --endpoint' "  and refuses $value"
done
is "$(endpoints forwarded)" $own 'an ssh host on the loopback is left out'
is "$(endpoints public)" "$own 192.0.2.1:51820" 'another ssh host is added'
join 2 "$(cat "$work/token")"
exits 0 'a machine joins through the NAT'
machine_start 2
ok '  and becomes active' within 60 is_active 2

# The pause keeps the open invites below their limit.
for number in $(seq 11 18); do
	ip address add "10.9.$number.1/24" dev eth0
done
ok 'a full token still gets the address' within 30 eval \
	'endpoints public --endpoint 192.0.2.9 | grep -E "^$own ([^ ]+ ){6}192.0.2.9:51820$" || ! sleep 1'
done_testing
