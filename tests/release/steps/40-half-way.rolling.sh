# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Writes through the upgraded m1 and through m3, which has the release, in turn. Neither may lose what the other wrote.

# Both machines act as the operator of m1, who can decrypt every secret.
on m1 grep -E '^(operator|signing-key) ' /etc/ployz/credentials/operator.conf >"$work/key"
echo "machine = $(on m3 cat /etc/ployz/credentials/machine)" >>"$work/key"
on m3 grep -Ev '^(operator|signing-key) ' /etc/ployz/credentials/operator.conf | cat - "$work/key" | put m3 first.conf
ctl_half() { # ctl_half MACHINE VERB…
	half_machine=$1
	shift
	[ "$half_machine" = m1 ] || set -- --context /root/first.conf "$@"
	ctl "$half_machine" "$@"
}

# half_written MACHINE: prints what is stored about the namespace half, as JSON lines.
half_written() {
	ctl_half "$1" --json ns history half && ctl_half "$1" --json deploy ls half
}

# half_turn WRITER AGE OTHER: the writer stores a secret and deploys it, and the other machine must agree.
half_turn() {
	turn=$((turn + 1))
	printf %s "token-$turn" | put "$1" token
	web_manifest half "turn-$turn" | tee "$(lab_root "$3")/root/half.yaml" | put "$1" half.yaml
	ok "half-way, turn $turn: the $2 machine stores a secret" ctl_half "$1" secret set half/token -f /root/token
	ok "half-way, turn $turn: the $2 machine deploys" ctl_half "$1" deploy --yes -f /root/half.yaml
	ok "half-way, turn $turn: every gateway serves the revision" within 30 serves half /env/SAY "turn-$turn"
	ok "half-way, turn $turn: every instance has the secret" serves half /env/TOKEN "token-$turn"
	ok "half-way, turn $turn: the other machine would replace no instance" ctl_half "$3" plan -f /root/half.yaml
	for reader in m1 m3; do
		half_written $reader >"$work/half.now"
		is "$(ctl_half $reader --json ns history half | field revision | sort -n | xargs)" "$(seq -s ' ' "$turn")" \
			"half-way, turn $turn: $reader lists every revision"
		if [ -e "$work/half.$reader" ]; then
			tests/release/compare.pl values "$work/half.$reader" "$work/half.now" >"$work/losses" 2>&1
			no_loss "half-way, turn $turn: $reader shows the earlier revisions and deploys unchanged" "$work/losses"
		fi
		mv "$work/half.now" "$work/half.$reader"
	done
}

turn=0
half_turn m3 old m1
half_turn m1 new m3
half_turn m3 old m1
ok 'half-way, the old machine rolls back to a revision of the new one' ctl_half m3 rollback half --to 2 --yes
ok 'half-way, that revision is served' within 30 serves half /env/SAY turn-2
ok 'half-way, the new machine rolls back to a revision of the old one' ctl_half m1 rollback half --to 1 --yes
ok 'half-way, that revision is served too' within 30 serves half /env/SAY turn-1

# Each of these rewrites a record that the other machine has written.
ok 'half-way, the new machine labels a machine' ctl_half m1 machine label m1 new=yes
ok 'half-way, the old machine labels the same machine' ctl_half m3 machine label m1 old=yes
ok 'half-way, the new machine sets a policy' ctl_half m1 ns policy half instances=30
ok 'half-way, the old machine extends the policy' ctl_half m3 ns policy half ports=8000-8999
half_is_kept() { # half_is_kept MACHINE WHEN
	is "$(ctl_half "$1" --json machine inspect m1 | grep -Eo '"(new|old)":"yes"' | sort -u | xargs)" 'new:yes old:yes' \
		"$2, $1 shows both labels"
	like "$(ctl_half "$1" --json ns policy half)" '"instances":30.*8000-8999' "$2, $1 shows both parts of the policy"
}
half_is_kept m1 half-way
half_is_kept m3 half-way
half_written m1 >"$work/half.m1"
