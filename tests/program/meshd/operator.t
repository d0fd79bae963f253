#!/bin/sh
# test: gate, 28 s
# Operators: every request is signed, and each daemon checks signature and scope. Real nats-servers, meshd, leased,
# placerd and agentd with the users of the bus; an attacker who has the operators' password, and one who has the key of
# an operator for one namespace. A refused attempt has the protection that refused it in brackets.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/meshd.sh

forge() { # forge KEYFILE VERB JSON [PART=VALUE]...
	forge_key=$1 forge_subject=ployz.v1.$machine.$2 forge_json=$3
	shift 3
	run "$BUILD/tool/forge" "$url" "operator:$(secret operator)" "$forge_key" "$forge_subject" "$forge_json" "$@"
}
ctl() {
	context=$1
	shift
	run ployzctl --context "$context" "$@"
}
daemon_start() {
	daemon=$1
	shift
	start "$work/$daemon.log" "$daemon" --config "$work/ployz.conf" --state "$work/lib/ployz/$daemon" "$@"
	within 20 grep -q "$daemon: ready" "$work/$daemon.log"
}
logged() {
	grep -Eq -e "$1" "$work/$2.log"
}
# refused WHAT PROTECTION REGEX: the last command, or the last request, was refused for this reason.
refused() {
	like "$out$err" "$3" "refused: $1 ($2)"
}
manifest() { # manifest NAMESPACE
	printf '{"namespace":"%s","services":{"web":{"image":"web:1"}}}' "$1"
}
deploy_request() { # deploy_request ID NAMESPACE: the request
	printf '{"deploy":"%s","operator":"mallory","manifest":%s}' "$1" "$(manifest "$2")"
}

prepare --init test --operator Ada_Lovelace.example
exits 0 'init'
machine=$(cat "$credentials/machine")
ada=$credentials/operator.conf
like "$(cat "$ada")" '^operator = ada-lovelace$' 'init makes the first operator'
is "$(sed -n 's/^signing-key = //p' "$ada" | wc -c)" 65 'and a key'
is "$(stat -c %a "$ada")" 600 'which only its owner can read'
before=$(cat "$ada")
prepare --init test --operator Bob
is "$(cat "$ada")" "$before" 'init again: the same operator and key'
printf 'bus = %s\nmachine = %s\n' "$url" "$machine" >>"$ada"
local_start
store_start
meshd_start
ok 'meshd writes the record' within 20 says 'operator ada-lovelace has full access'
ok 'and the local mirrors' within 30 says ': ready'
daemon_start leased
daemon_start placerd
daemon_start agentd --engine "unix://$work/none.sock"

ctl "$ada" operator ls
like "$out" '^ada-lovelace +every namespace, system, cluster +[0-9a-f]{16} ' 'operator ls'

# --- the operators' password alone
forge "$work/none" leased.deploy "$(deploy_request d1 shop)" headers=none
refused 'an unsigned deploy' signature 'REFUSED.*not signed by an operator'
forge "$work/none" leased.lease.list '{}' headers=none
refused 'reading the leases unsigned' signature 'REFUSED.*not signed'
forge "$work/none" leased.deploy "$(deploy_request d1 shop)" headers=none reply=_INBOX.leased.x
ok 'refused: an unsigned deploy with the reply subject of a daemon (signature)' \
	within 30 logged 'refused deploy from an unknown operator: ' leased
sed 's/^signing-key = .*/signing-key = 9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60/' "$ada" >"$work/forged.conf"
forge "$work/forged.conf" leased.deploy "$(deploy_request d1 shop)"
refused 'a deploy signed with another key' signature 'the signature does not match the key of operator ada-lovelace'
ok 'the log names who and what' logged 'refused deploy from operator ada-lovelace: ' leased
forge "$work/forged.conf" leased.deploy "$(deploy_request d1 shop)" operator=eve
refused 'a deploy of an operator without a record' signature 'operator eve does not exist'
forge "$work/forged.conf" leased.deploy "$(deploy_request d1 shop)" 'operator=*'
refused 'an operator whose name is a wildcard' signature 'not signed'

# --- a recorded request of ada's
forge "$ada" leased.lease.list '{}'
like "$out" '"ok"' 'a signed request is served'
forge "$ada" leased.lease.list '{}' again=yes
refused 'the same request again' challenge 'the same request was already accepted'
forge "$ada" leased.lease.list '{}' reply=
refused 'the same request with another reply subject' signature 'the signature does not match the key of'
forge "$ada" leased.deploy "$(deploy_request d1 shop)" "body=$(deploy_request d1 pay)"
refused 'a deploy with another manifest' signature 'the signature does not match the key of'
forge "$ada" leased.lease.list '{}' "subject=ployz.v1.$machine.leased.lease.show"
refused 'the signature of another verb' signature 'INVALID|the signature does not match the key of'
forge "$ada" leased.lease.list '{}' "subject=ployz.v1.all.leased.lease.list"
refused 'a request for one machine, sent to all' signature 'the signature does not match the key of'
forge "$ada" leased.lease.list '{}' challenge=00000000000000000000000000000000
refused 'a signature over a challenge of long ago' challenge 'its signature has expired, or the daemon was restarted'
forge "$ada" agentd.start '{"namespace":"shop","epoch":1,"deploy":"d","generation":1,"opened":1,"instance":"i","service":{"image":"x"}}'
refused 'starting a container directly' permission 'no responders|REFUSED|Permissions Violation|^$'

# --- an operator of one namespace
ctl "$ada" operator add bob --namespaces shop,blog --file "$work/bob.conf"
exits 0 'operator add'
like "$out" '^operator bob: shop, blog' 'prints the scopes'
bob=$work/bob.conf
is "$(stat -c %a "$bob")" 600 'and writes a context that only its owner can read'
unlike "$(as operator last PLOYZ_INTENT ployz.v1.intent.operator.bob)" "$(sed -n 's/^signing-key = //p' "$bob")" \
	'the private key is not in the store'
forge "$bob" leased.deploy "$(deploy_request d2 shop)"
like "$out" '"ok":{"deploy":"d2"' 'a deploy in a namespace of the operator is accepted'
like "$out" '"operator":"bob"' 'and recorded with the name of the credential'
for ns in pay system; do
	forge "$bob" leased.deploy "$(deploy_request d3 $ns)"
	refused "a deploy of namespace $ns" scope "REFUSED.*operator bob has no scope for namespace $ns"
	for verb in rollback sweep; do
		forge "$bob" "leased.$verb" "{\"deploy\":\"d3\",\"namespace\":\"$ns\"}"
		refused "a $verb of namespace $ns" scope "no scope for namespace $ns"
	done
	forge "$bob" leased.lease.break "{\"namespace\":\"$ns\"}"
	refused "breaking the lease of namespace $ns" scope "no scope for namespace $ns"
	forge "$bob" placerd.plan "{\"manifest\":$(manifest $ns)}"
	refused "a plan for namespace $ns" scope "no scope for namespace $ns"
	forge "$bob" agentd.logs "{\"stream\":\"s1\",\"namespace\":\"$ns\"}"
	refused "the output of namespace $ns" scope "no scope for namespace $ns"
	forge "$bob" leased.secret.set "{\"namespace\":\"$ns\",\"name\":\"db\",\"version\":1,\"sealed\":\"x\"}"
	refused "storing a secret of namespace $ns" scope "no scope for namespace $ns"
	forge "$bob" leased.secret.rm "{\"namespace\":\"$ns\",\"name\":\"db\"}"
	refused "removing a secret of namespace $ns" scope "no scope for namespace $ns"
done
forge "$bob" leased.policy.set '{"policy":{"namespace":"shop"}}'
refused 'changing the limits of the own namespace' scope 'no scope for the cluster'
forge "$ada" leased.deploy "$(deploy_request d6 pay)"
like "$out" '"ok"' 'a deploy of another namespace'
forge "$bob" leased.deploy "$(deploy_request d6 shop)"
refused 'following a deploy of another namespace as one of the own' 'records of deploys' \
	'the deploy belongs to namespace pay'
forge "$bob" leased.attach '{"deploy":"d6"}'
refused 'attaching to a deploy of any namespace' scope 'no scope for every namespace'
forge "$bob" leased.attach '{"deploy":"d6","namespace":"pay"}'
refused 'attaching to a deploy of another namespace' scope 'no scope for namespace pay'
forge "$bob" leased.attach '{"deploy":"d6","namespace":"shop"}'
refused 'attaching to it as to one of the own' 'records of deploys' 'the deploy belongs to namespace pay'
forge "$bob" leased.attach '{"deploy":"d2","namespace":"shop"}'
like "$out" '"ok":{"deploy":"d2"' 'attaching to a deploy of the own namespace'
forge "$bob" leased.deploy "{\"deploy\":\"d3\",\"namespace\":\"shop\",\"manifest\":$(manifest pay)}"
refused 'a manifest of another namespace than the request names' scope 'no scope for namespace pay'
forge "$bob" leased.cancel '{"deploy":"d1"}'
refused 'cancelling a deploy of any namespace' scope 'no scope for every namespace'
perl -e 'printf q({"manifest":{"namespace":"shop","services":{"web":{"image":"x","ports":{"a":{"port":80}},
	"routes":[{"http":{"port":"a","hosts":[%s]}}]}}}}), join ",", map { "\"h$_.test\"" } 1 .. 60000' >"$work/hosts"
run env BUS_SIGN="$bob" bus "$url" "operator:$(secret operator)" request "ployz.v1.$machine.placerd.plan" "@$work/hosts" 3
refused '60000 hosts that make placerd stand still' 'limits of a manifest' 'larger than|more than|limit'
ctl "$bob" store compact --yes
refused 'store compact' scope 'operator bob has no scope for the cluster'
exits 6 'with the exit code of a refusal'
ctl "$bob" store accept --force --yes
refused 'store accept' scope 'operator bob has no scope for the cluster'
ctl "$bob" operator add bob --namespaces '*' --system --cluster
refused 'giving oneself more scopes' scope 'operator bob has no scope for the cluster'
ctl "$bob" operator rm ada-lovelace
refused 'removing another operator' scope 'operator bob has no scope for the cluster'
ok 'the log names who and what' logged 'refused operator.rm from operator bob: ' meshd
run as operator append ployz.v1.intent.operator.bob '{"name":"bob","system":true,"cluster":true}' any
refused 'writing the record directly' permission 'unknown|no answer|refused|^$'

# --- an operator who may only change operators
ctl "$ada" operator add carol --cluster --file "$work/carol.conf"
carol=$work/carol.conf
ctl "$carol" operator add dave --namespaces pay --file "$work/dave.conf"
refused 'giving away a scope that one has not' scope 'it has a scope that operator carol does not have'
ok 'no context is left' test ! -e "$work/dave.conf"
ctl "$carol" operator add ada-lovelace --cluster --key "$(as operator last PLOYZ_INTENT ployz.v1.intent.operator.carol |
	sed -n 's/.*"key":"\([0-9a-f]*\)".*/\1/p')"
refused 'taking over an operator with more scopes' scope 'it has a scope that operator carol does not have'
ctl "$carol" operator rm carol
refused 'removing oneself' scope 'cannot remove their own scope for the cluster'
ctl "$carol" operator add eve --key 0100000000000000000000000000000000000000000000000000000000000000
refused 'a key with which anybody can sign' schema 'key must be an ed25519 public key'

# --- scopes change at once, and the key stays
key=$(cat "$bob")
ctl "$ada" operator add bob --namespaces pay
exits 0 'operator add changes the scopes of an operator'
is "$(cat "$bob")" "$key" 'who keeps the key'
forge "$bob" leased.sweep '{"deploy":"d4","namespace":"shop"}'
refused 'a namespace that was taken away' scope 'no scope for namespace shop'
forge "$bob" leased.sweep '{"deploy":"d5","namespace":"pay"}'
like "$out" '"ok"' 'the new one is served'
ctl "$ada" --json operator rm bob
exits 0 'operator rm'
ctl "$bob" lease ls
refused 'a removed operator' signature 'operator bob does not exist'
ctl "$ada" operator ls
unlike "$out" '^bob' 'who is not listed any more'
ctl "$ada" events
like "$out" 'ada-lovelace gave operator bob the scopes pay' 'the log shows who gave which scopes'
like "$out" 'ada-lovelace removed operator bob' 'and who removed an operator'

# --- without the store
request=$(marked store)
ok 'the mirrors have followed' within 30 mirrored
store_end
ctl "$bob" lease ls
refused 'a removed operator while the store is down' signature 'operator bob does not exist'
ctl "$ada" lease ls
unlike "$err" 'cannot read the record' 'the first operator is known from the local mirror'

# --- a store that has lost the records
rm -r "$work/store"
store_start
meshd_restart
accepted() {
	ctl "$ada" store accept --yes
	[ "$code" -eq 0 ]
}
ok 'the first operator accepts a store that has lost everything' within 30 accepted
ok 'and is in it again' within 20 says 'operator ada-lovelace has full access'

done_testing
