#!/bin/sh
# `init` and `machine add` with a real sshd that behaves like that of a new cloud server.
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
done_testing
