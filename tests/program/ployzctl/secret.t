#!/bin/sh
# test: gate, 18 s
# ployzctl's verbs for secrets, with the real bus, store, meshd and leased.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/meshd.sh

prepare --init secrets
exits 0 'a machine is prepared'
machine=$(cat "$credentials/machine")
is "$(grep -c '^key = ' "$credentials/agentd.conf" "$credentials/operator.conf" "$credentials/leased.conf" | cut -d : -f 2 | tr '\n' ' ')" \
	'1 1 0 ' 'agentd and operators have a key, leased has none'
key=$(grep '^key' "$credentials/agentd.conf")
prepare
is "$(grep '^key' "$credentials/agentd.conf")" "$key" 'which stays'
store_start
local_start
meshd_start
ok 'meshd has written its facts' within 20 says ': ready'
start "$work/leased.log" leased --config "$work/ployz.conf" --state "$work/leased"
ok 'leased is ready' within 20 grep -q 'leased: ready' "$work/leased.log"

ctl() {
	ployzctl --context "$credentials/operator.conf" --bus "$url" "$@"
}
entry() {
	as leased last PLOYZ_SECRETS ployz.v1.secret.sealed.shop.db
}

printf 'planted\n' >"$work/value"
# A machine publishes its key with its first facts.
set_value() {
	ctl secret set shop/db <"$work/value"
}
ok 'a value from standard input' within 20 set_value
run ctl secret set shop/db --file "$work/value"
exits 0 'another version from a file'
like "$out" '^secret shop/db: version 2 stored; it takes effect with the next deploy$' 'its number is printed'
like "$(entry)" "\"to\":\"$machine\".*\"to\":\"operator\.$machine\"" 'sealed to the machine and its operators'
unlike "$(entry)" "planted|$(printf planted | base64)" 'and not stored otherwise'
run ctl secret ls
like "$out" '^shop/db +2 +1 +1 ' 'listed: last version, oldest one, machines'
run ctl --json secret ls shop
like "$out" '"namespace":"shop","name":"db","last":2' 'in JSON'
unlike "$out" '"(sealed|key)"' 'without what is sealed'
run ctl secret ls blog
unlike "$out" db 'not for another namespace'

run ctl secret set shop/db planted
exits 2 'no value is taken from the command line'
run ctl secret set shop/db
exits 2 'refused: an empty one'
head -c 65537 /dev/zero >"$work/large"
run ctl secret set shop/db --file "$work/large"
exits 2 'refused: one of more than 64 KiB'
run ctl secret set db --file "$work/value"
like "$err" "cannot use 'db': it does not name a secret; write NS/NAME" 'refused: a name without a namespace'

run ctl secret rm shop/db
exits 2 'a removal needs a confirmation'
run ctl secret rm shop/db --yes
like "$out" '^secret shop/db removed$' 'removed'
run ctl secret rm shop/db --yes
exits 1 'there is nothing to remove any more'
run ctl secret set shop/db --file "$work/value"
like "$out" 'version 3 stored' 'a number is never used again'

# A namespace cannot fill the stream: a value of 64 KiB has 86 KiB in an entry, with its recipients.
head -c 65536 /dev/urandom >"$work/most"
set_most() {
	ctl secret set "$1" --file "$work/most"
}
ctl ns policy blog secrets=200K >"$work/policy"
ok 'within its quota a namespace stores secrets' set_most blog/a
ok 'and more of them' set_most blog/b
run set_most blog/c
exits 6 'refused: secrets beyond the quota (quota)'
like "$err" 'secrets of namespace blog would use 2[56][0-9] KiB in the store, but the quota is 200 KiB; .*store compact' \
	'naming what it has and the next step'
ok 'another namespace has its own' set_most shop/large
ok 'one can be removed' ctl secret rm blog/a --yes
run set_most blog/c
exits 6 'its earlier entry still counts'
ctl ns policy blog secrets=300K >"$work/policy"
for name in c d e f; do
	set_most "blog/$name" >"$work/$name.out" 2>&1 &
	eval "set_$name=$!"
done
stored=0
for name in c d e f; do
	eval "wait \$set_$name" && stored=$((stored + 1))
done
is "$stored" 1 'of several at once only as many are stored as the quota permits'

like "$(as placerd last PLOYZ_SECRETS ployz.v1.secret.sealed.shop.db 2>&1)$?" '[^0]$' 'refused: reading secrets as placerd (permissions)'
done_testing
