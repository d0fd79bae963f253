#!/bin/sh
# test: gate, 21 s
# An attacker with a token uses the raw leaf protocol, without a nats-server that enforces the permissions. The token's
# keys stay valid for some minutes after the invite is used or expires. The last section shows what a member's key can
# do in the same way.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/apart.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
PATH=$BUILD/nats/$version:$PATH
. tests/lib/meshd.sh
. tests/lib/second.sh
. tests/lib/join.sh

first_begin
overlay=$(ip -6 -o addr show dev "$device" scope global | awk '{ sub("/.*", "", $4); print $4 }')
cp "$credentials/bus.seed" "$work/member.seed"

leaf() { # leaf WHO VERB…
	leaf_seed=$work/$1.seed
	shift
	perl tests/lib/leaf.pl "$overlay" 7422 "$leaf_seed" "$@"
}
signs_in() {
	[ "$(echo | leaf "$1" sign)" = accepted ]
}
# guest_new WHO: sets $inbox.
guest_new() {
	guest read "$(invite)" >"$work/token"
	guest seed "$(sed -n 's/^secret //p' "$work/token")" >"$work/$1.seed"
	inbox=_INBOX.meshd.$(sed -n 's/^invite //p' "$work/token").a.b
	within 20 signs_in "$1" || bail "a guest cannot sign in: $(tail "$work/store.log")"
}
# sends WHO SUBJECT REPLY PAYLOAD
sends() {
	printf 'LMSG %s %s %d\t%s\n' "$2" "$3" "${#4}" "$4" | leaf "$1" try >/dev/null
}
# hears FILE WHO VERB SUBJECT
hears() {
	start "$work/$1" leaf "$2" "$3" 600 "$4"
	within 20 grep -q ready "$work/$1" || bail "no subscription: $(cat "$work/$1")"
}
has_entry() {
	as operator last PLOYZ_INTENT "ployz.v1.intent.$1" | grep -q '{'
}
is_deleted() {
	as meshd request "\$JS.ployz.API.STREAM.INFO.$1" '' | grep -q 'stream not found'
}
never() {
	! happens 1 "$@"
}
admit=ployz.v1.$machine.meshd.admit

guest_new thief
hears answers thief listen "$inbox"
is_answered() {
	sends thief "$admit" "$inbox" '{}'
	grep -q '^_INBOX' "$work/answers"
}
ok 'a guest gets the answer of meshd.admit' within 20 is_answered
hears overheard thief overhear '>'
info PLOYZ_INTENT
ok "refused: it reads answers to members (the guests' account)" \
	never grep -q "^_INBOX.meshd.$machine" "$work/overheard"

sends thief _R_.ployz.v1.intent.operator.evil "$inbox" '{"name":"evil"}'
ok "refused: it appends an operator (the guests' account)" never has_entry operator.evil
sends thief "$admit" _R_.ployz.v1.intent.operator.answer '{}'
ok "refused: the answer to its request becomes an entry (the guests' account)" never has_entry operator.answer
header='Nats-Trace-Dest: _R_.ployz.v1.intent.operator.trace'
size=$((${#header} + 14))
printf 'HMSG %s %s %d %d\tNATS/1.0\t%s\t\t\n' "$admit" "$inbox" $size $size "$header" | leaf thief try >/dev/null
ok "refused: the trace of its request becomes an entry (the guests' account)" never has_entry operator.trace

start "$work/agentd" bus "$url" "agentd:$(secret agentd)" listen ployz.v1.all.agentd.list 100 600
reaches_agentd() {
	sends "$1" ployz.v1.all.agentd.list "_INBOX.leased.$machine.a.b" "{\"from\":\"$1\"}"
	grep -q "$1" "$work/agentd"
}
ok 'a member commands agentd' within 20 reaches_agentd member
ok "refused: it commands agentd (the guests' account)" never reaches_agentd thief

sends thief '$JS.ployz.API.STREAM.DELETE.PLOYZ_STATUS' "$inbox" ''
ok "refused: it deletes a stream (the guests' account)" never is_deleted PLOYZ_STATUS
# The server names the account of a request in this header, and 2.10 replaces only the first one.
header='Nats-Request-Info: {"acc":"PLOYZ"}'
size=$((2 * ${#header} + 16))
for api in '$JS.API' '$JS.ployz.API'; do
	printf 'HMSG %s.STREAM.DELETE.PLOYZ_SECRETS %s %d %d\tNATS/1.0\t%s\t%s\t\t\n' "$api" "$inbox" $size $size "$header" "$header"
done | leaf thief try >/dev/null
ok "refused: it deletes a stream in the name of the members' account (mappings of the guests' account)" \
	never is_deleted PLOYZ_SECRETS

# --- a member

sends member _R_.ployz.v1.intent.operator.member "$inbox" '{"name":"member"}'
ok 'as ployz(8) says: a member appends every entry' within 30 has_entry operator.member
hears member member overhear '_INBOX.>'
overhears() {
	as meshd publish _INBOX.operator.mother.a.b '{}'
	grep -q mother "$work/member"
}
case $version in
2.10.*) ok 'as ployz(8) says: it reads answers to other machines' within 30 overhears ;;
*) ok 'it does not read answers to other machines' never overhears ;;
esac
# An acknowledgement is answered by an empty message, on any subject.
sends member '$JS.ployz.API.CONSUMER.CREATE.PLOYZ_FACTS.c' "$inbox" \
	'{"stream_name":"PLOYZ_FACTS","config":{"name":"c","ack_policy":"explicit"}}'
deletes() {
	sends member '$JS.ACK.PLOYZ_FACTS.c.1.1.1.1.0' '$JS.API.STREAM.DELETE.PLOYZ_MANIFESTS' +WPI
	is_deleted PLOYZ_MANIFESTS
}
ok 'as ployz(8) says: it deletes a stream' within 30 deletes

# --- without a key

is "$(printf '%s\n' '"verbose":false' '"pass":"x"' '"auth_token":"x"' | leaf thief sign | sort -u)" 'Authorization Violation' \
	'refused: it opens a leaf link without a key (an account without links)'
printf 'HMSG $JS.API.STREAM.DELETE.PLOYZ_SECRETS %s %d %d\tNATS/1.0\t%s\t%s\t\t\n' "$inbox" $size $size "$header" "$header" |
	leaf thief try '"verbose":false' >/dev/null
ok 'refused: it deletes a stream without a key (an account without links)' never is_deleted PLOYZ_SECRETS
like "$(leaf thief unsigned 'LS+ a')" 'Authorization Violation' \
	'refused: it ends the store by a subscription before it signs in (leaf links without compression)'
ok 'the store runs' signs_in member || diag "$(grep -A8 panic "$work/store.log")"
done_testing
