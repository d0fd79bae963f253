#!/bin/sh
# test: long, 70 s
# No machine is special: every machine that joins gets an operator and the secrets, and any one machine may be lost.
# The machines are those of `ployzctl dev --machines`, which join with `machine invite`; the engine is the fake one.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/lab.sh

# operators MACHINE: prints the names of the operators, sorted.
operators() {
	on "$1" --json operator ls | sed 's/^{"name":"\([^"]*\)".*/\1/' | sort | xargs
}
sorted() {
	printf '%s\n' "$@" | sort | xargs
}
# holders MACHINE SECRET: prints the number of machines to which each version is sealed.
holders() {
	on "$1" --json secret ls "${2%/*}" | perl -MJSON::PP -ne 'BEGIN { $name = shift } $s = decode_json($_);
		print join(" ", map { scalar grep { $_->{to} !~ /\./ } @{$_->{recipients}} } @{$s->{versions}})
			if $s->{name} eq $name' "${2#*/}"
}
# context_of NAME MACHINE: writes $work/NAME@MACHINE, with which that operator uses the machine's bus.
context_of() {
	grep -Ev '^(key|operator|signing-key) ' "$lab/$2/run/operator.conf" >"$work/$1@$2"
	grep -E '^(operator|signing-key) ' "$work/$1.conf" >>"$work/$1@$2"
}
# manifest NAMESPACE VERSION REPLICAS: writes $work/app.yaml, whose service uses the secret db.
manifest() {
	cat >"$work/app.yaml" <<-END
		namespace: $1
		services:
		  web: {image: x, ready: {running: 100ms}, replicas: $3, env: {V: v$2, DB: {secret: db}}}
	END
}
# follow MACHINE PATTERN: runs the command that doctor names for the problem.
follow() {
	# shellcheck disable=SC2016 # literal backquotes
	follow_words=$(on "$1" doctor | grep -A 1 -e "$2" | sed -n 's/.*run `ployzctl \([^`]*\)`.*/\1/p')
	# shellcheck disable=SC2086 # the words of the command
	run on "$1" $follow_words
}
# run_ok WHAT COMMAND…: runs a command that has to succeed.
run_ok() {
	run_what=$1
	shift
	run "$@"
	exits 0 "$run_what" || diag "$out$err"
}
store_value() { # store_value CONTEXT SECRET
	echo "value of $2" | ployzctl --context "$1" secret set "$2"
}
reports_only_the_loss() {
	[ "$(on m2 doctor 2>&1 | grep -Ev '^  |^instance .* on machine m1 unknown: ')" = 'machine m1 does not answer (it runs one of the 3 stores)' ]
}
# Each stream elects its leader separately. Until all have, the command exits with 8 and asks to be repeated.
removal_is_decided() {
	run on m2 machine rm --force --yes m1
	[ "$code" -ne 8 ]
}
is_healthy() {
	ok "$2" within 60 on "$1" doctor || diag "$(on "$1" doctor 2>&1)"
}
# rekey MACHINE: restarts the machine with new keys for secrets, so that it can decrypt none.
rekey() {
	fault kill "$1" >"$work/fault" 2>&1
	sed -i '/^key = /d' "$lab/$1/etc/credentials/agentd.conf" "$lab/$1/etc/credentials/operator.conf"
	fault start "$1" >"$work/fault" 2>&1
	within 60 has_published "$1" || bail "$1 has not published its new key"
}
has_published() {
	on m1 --json machine inspect "$1" | grep -F "$(sed -n 's/^agentd = //p' "$lab/$1/etc/credentials/public-keys")" &&
		grep -q '^key = ' "$lab/$1/etc/credentials/agentd.conf" && on m1 --machine "$1" lease ls
}

# --- one machine, with secrets from two operators

lab_store=
lab_start 1 --engine fake
first=$(operators m1)
run_ok 'an operator for one namespace' on m1 operator add bob --namespaces shop --file "$work/bob.conf"
run_ok 'its context works as it was written' ployzctl --context "$work/bob.conf" ns ls
run_ok 'and one with the name of a later machine' on m1 operator add m2 --namespaces other --file "$work/m2.conf"
context_of bob m1
run_ok 'it stores a secret' store_value "$work/bob@m1" shop/db
run_ok 'twice' store_value "$work/bob@m1" shop/db
run_ok 'root stores another' store_value "$lab/m1/run/operator.conf" blog/db
echo password >"$work/password"
run_ok 'and registry credentials' on m1 registry login system/registry.test -u ada -f "$work/password"
end_pid "$lab_pid" 60

# --- two machines join

lab_start 3 --engine fake
m2=$(id_of m2) m3=$(id_of m3)
is "$(operators m1)" "$(sorted "$first" bob m2 "$m2" "$m3")" 'each new machine has an operator, and no other was replaced'
is "$(holders m1 shop/db), $(holders m1 blog/db), $(holders m1 system/registry.registry.test)" '3 3, 3, 3' \
	'every version of every secret is sealed to them, without a deploy'
key=$(sed -n 's/^signing-key = //p' "$lab/m2/etc/credentials/operator.conf")
like "$key" '^[0-9a-f]{64}$' 'the new machine has a private key'
is "$(grep -rlF -D skip "$key" "$lab/m1" "$lab/m3" "$work/lab.log")" '' 'which is on no other machine'
is_healthy m2 'doctor finds no problem'

# --- a machine that lacks the secrets, and an operator who cannot decrypt them

context_of bob m1
manifest shop 1 3
run_ok 'that operator deploys to the new machines' ployzctl --context "$work/bob@m1" deploy -f "$work/app.yaml"
manifest shop 2 3
rekey m3
within 60 all_answer
run_ok 'also to one that the secret is not sealed to' ployzctl --context "$work/bob@m1" deploy -f "$work/app.yaml"
run on m3 region set eu compute
like "$err" 'does not match the key of operator m3; run .ployzctl operator grant m3.' 'root with a new key is told what to do'
rekey m2
within 60 all_answer
context_of bob m2
run_ok 'and rolls back through such a machine' ployzctl --context "$work/bob@m2" rollback shop

# --- doctor names the commands that end a dependence on the first machine

run on m1 doctor
like "$out" '^only machine m1 can decrypt secrets .*blog/db' 'doctor reports the secrets that depend on one machine'
follow m1 '^only machine'
exits 0 'its command works' || diag "$out$err"
unlike "$(on m1 doctor)" 'can decrypt' 'and ends the dependence'
run_ok 'the operator of a machine is removed by its id' on m1 operator rm "$m2"
run_ok 'or by its name' on m1 operator rm m3
run on m3 region set eu compute
exits 6 'root there is refused'
like "$err" 'machine m3 has no operator; run .ployzctl operator grant m3. on a machine that has one' 'with the next step'
run on m1 machine rm --force --yes m1
exits 6 'the machine with the last key is not removed'
like "$err" 'no other operator has all its scopes; run .ployzctl operator grant m' 'with the next step'
like "$(on m1 quorum show)" '^m1 +(leader|leads|follower) ' 'and keeps its store'
like "$(on m3 doctor 2>&1)" '^the cluster depends on the operator key of machine m1' 'doctor reports this on any machine'
follow m1 '^the cluster depends'
exits 0 'its command works' || diag "$out$err"
unlike "$(on m1 doctor)" 'depends' 'and ends the dependence'

# --- the first machine is lost

run_ok 'a secret is stored after the joins' store_value "$lab/m1/run/operator.conf" late/db
fault kill m1 >"$work/fault" 2>&1
ok 'doctor reports the loss, and nothing else' within 90 reports_only_the_loss || diag "$(on m2 doctor 2>&1)"
within 60 removal_is_decided
exits 0 'another machine removes the first'
is "$(operators m3)" "$(sorted bob m2 "$m2" "$m3")" 'with its operator'
store=m2 members='m2 m3'
within 60 all_answer
for ns in shop blog late; do
	manifest "$ns" 3 2
	run_ok "a deploy with the secret of namespace $ns" on m3 deploy -f "$work/app.yaml"
done
run_ok 'logs' on m3 logs blog/web
run_ok 'operator add' on m3 operator add eve --cluster --system --namespaces '*' --file "$work/eve.conf"
run on m2 operator add m3 --namespaces shop --file "$work/m3.conf"
like "$err" "the operator of machine m3 is unchanged; .* with the name $m3\$" 'the name of a machine gets a warning'
run on m3 backup "$work/backup" --to "$(ployzctl backup key "$work/backup.key" 2>"$work/key.err")"
exits 0 'a backup'
unlike "$err" 'cannot' 'with every secret'
is_healthy m3 'doctor finds no problem'
run_ok 'the next step of that warning' on m2 operator add "$m3" --namespaces shop
run on m3 operator rm eve
like "$code $err" '^6 .*cluster' "narrows the machine's operator"

done_testing
