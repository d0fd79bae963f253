#!/bin/sh
# test: long, 890 s
# With small stream limits, ten times their size is deployed without a refusal or a manual command, and the promised
# rollbacks work. The operator has one namespace, and deploys a Compose project through the machine without a store.
# With MACHINES=4, the store has three replicas. TIMES replaces the factor 10; it must be at least 2.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/lab.sh

lab_store=
via=m${MACHINES:=2}
lab_start "$MACHINES" --engine fake
# A compaction keeps 15 manifests, which must stay below 80 %. The limit therefore holds about 20 of the project's.
# As with the real limits, one entry fits above that mark; a secret is sealed for each machine, and the largest has
# 16 versions of the variables.
# So do the facts of one deploy, even if the instance starts so slowly that each of its states gets its own entry.
limits="INTENT:160 MANIFESTS:980 SECRETS:$((160 * MACHINES)) FACTS:64" # KiB
padding=x$(printf %012000d 0)
quick='running: 1ms, interval: 100ms' # without a probe, an instance is ready after 2 s
why=$(printf %01000d 0)

must_and_log() {
	must "$@"
	cat "$work/must.out" >>"$work/said"
}
admin() { # admin VERB STREAM JSON: sends a request to the store of m1.
	credential=$lab/m1/etc/credentials/admin.conf
	inside m1 env BUS_SIGN="$credential" "$BUILD/tool/bus" "nats://$(sed -n 's/^store-listen = //p' "$lab/m1/etc/ployz.conf")" \
		"admin:$(sed -n 's/^password = //p' "$credential")" request "\$JS.API.STREAM.$1.PLOYZ_$2" "$3"
}
as_leased() { # as_leased VERB…: runs the bus tool on m1.
	inside m1 "$BUILD/tool/bus" "$(sed -n 's/^bus = //p' "$lab/m1/etc/ployz.conf")" \
		"leased:$(sed -n 's/^password = //p' "$lab/m1/etc/credentials/leased.conf")" "$@"
}
info() { # info STREAM EXPRESSION: evaluates Perl with the stream's configuration $c and state $s.
	admin INFO "$1" '' | perl -MJSON::PP -e '($c, $s) = @{decode_json(<STDIN>)}{qw(config state)}; print eval shift' "$2"
}
limit() { # limit STREAM KIB
	must_and_log admin UPDATE "$1" "$(info "$1" "\$c->{max_bytes} = $2 * 1024; encode_json(\$c)")"
	is "$(info "$1" '$c->{max_bytes} / 1024')" "$2" "$1 has a limit of $2 KiB"
}
ada() {
	on "$via" --context "$work/ada.conf" "$@"
}
project() { # project NUMBER: deploys it with a new manifest and a new secret.
	cat >"$work/compose.yaml" <<-END
	name: shop
	services:
	  web:
	    image: web:$1
	    stop_grace_period: 0s
	    x-ployz: {ready: {$quick}}
	    environment: {TOKEN: "\${TOKEN}", A: $padding, B: $padding, C: $padding, D: $padding}
	END
	echo "TOKEN=token-$1" >"$work/.env"
	must_and_log ada deploy -f "$work/compose.yaml" --why "$why"
}
plain() { # plain NAMESPACE NUMBER [PROBE]
	echo "{namespace: $1, services: {web: {image: 'web:$2', stop_grace: 0s, ready: {${3-$quick}}}}}" >"$work/plain.yaml"
	on m1 deploy -f "$work/plain.yaml"
}
written() { # written STREAM: estimates the bytes that were appended to it.
	case $1 in
	INTENT) echo $((2 * last * $(on m1 --json ns history shop | sed -n '$s/,"sequence":[0-9]*,"manifest":.*//p' | wc -c))) ;;
	MANIFESTS) echo $((4 * last * ${#padding})) ;;
	*) info "$1" 'int($s->{last_seq} * $s->{bytes} / $s->{messages})' ;;
	esac
}
rolls_back() { # rolls_back NAMESPACE REVISION
	on m1 rollback "$1" --to "$2" --yes && on m1 ns manifest "$1" | grep -Eq "web:$2\\b"
}

# After the store has moved to three machines, the daemons attach to it again.
must_and_log within 60 on m1 status
must_and_log admin INFO INTENT ''
run on "$via" store compact --yes
like "$err" 'it is on another machine' "$via has no store"
must_and_log on "$via" operator add ada --namespaces shop --file "$work/ada.conf"

for pair in $limits; do
	limit "${pair%:*}" "${pair#*:}"
done
project 1
is "$(grep compact "$work/said")" '' 'below the mark, nothing is compacted'

# --- what must stay: a branch whose last entries are those of failed deploys, and the moves of a volume
must_and_log plain source 1
must_and_log on m1 branch source idle
for n in $(seq 2 12); do
	must_and_log plain idle "$n"
done
for n in $(seq 7); do
	run plain idle 99 'exec: [/missing], retries: 1, interval: 100ms'
	like "$err" 'failed before the commit' 'a deploy fails'
done
# The default stop_grace outlasts the loss of all consumers, 30 s after the start of a store (docs/internals.md).
cat >"$work/data.yaml" <<END
namespace: data
volumes: {rows: {}}
services:
  db: {image: 'db:1', ready: {$quick}, placement: {machines: [m1, m2]}, mounts: [{volume: rows, target: /rows}]}
END
must_and_log on m1 deploy -f "$work/data.yaml"
for n in $(seq 9); do
	must_and_log on m1 migrate data/db --to "m$((n % 2 + 1))" --yes
done
moves=$(on m1 volume show data/rows | grep 'move from')
ok 'a volume has moved 8 times' test "$(echo "$moves" | wc -l)" -ge 8

# --- ten times the limits
last=$((${TIMES:=10} * 28))
for n in $(seq 2 $last); do
	project "$n"
done
is "$(grep cannot "$work/said")" '' "$last deploys report no error"
for pair in $limits; do
	stream=${pair%:*}
	times=$(($(written "$stream") / 1024 / ${pair#*:}))
	ok "$stream has taken $times times its limit" test "$times" -ge "$TIMES"
	ok 'a deploy has said that it compacted it' grep -q "store compacted .* PLOYZ_$stream was nearly full" "$work/said"
done
is "$(info INTENT '$c->{max_msgs_per_subject}')" 256 'the retention is as before'

run ada ns history shop
like "$err" "^the history ends at revision $(echo "$out" | awk 'NR == 2 {print $1}');" 'ns history says where it ends'
for n in $(seq $((last - 10)) $((last - 1))); do
	ok "shop rolls back to revision $n" rolls_back shop "$n"
done
for n in $(seq 2 11); do
	ok "idle rolls back to revision $n" rolls_back idle "$n"
done
like "$(on m1 ns show idle)" '^branch +of source at revision 1' 'the lineage stays'
is "$(on m1 volume show data/rows | grep 'move from')" "$moves" 'the evidence of the moves stays'

# --- secrets that fill their stream before a deploy ends, or their quota
for n in $(seq 20); do
	must_and_log ada secret set shop/compose-env-web --file "$work/.env"
done
ok 'a full stream makes room for a secret' says 'secret shop/.*store compacted .*PLOYZ_SECRETS'
limit SECRETS 4096
must_and_log on m1 ns policy shop secrets=400K
for n in $(seq 12); do
	project "$n"
done
ok 'so does a full quota' says 'secret shop/.*store compacted .*quota'

# --- a limit that is too small for what must stay
must_and_log on m1 store compact --keep 15 --yes
limit MANIFESTS "$(info MANIFESTS 'int($s->{bytes} / 1024) + 64')"
project 13
like "$(cat "$work/must.out")" 'cannot make room in the store: PLOYZ_MANIFESTS is still nearly full.*store usage' \
	'a deploy that cannot make room succeeds, and says so'
run on m1 store compact --yes
like "$code $err" '^0 .*PLOYZ_MANIFESTS is still nearly full.*smaller --keep' 'so does a manual compaction'

# --- a store that is already full; half of its entries would not hold the moves
limit INTENT "$(info INTENT 'int($s->{bytes} / 1024) + 1')"
run plain idle 50
like "$err" 'maximum bytes' 'a full store refuses a deploy'
ok 'which makes room for the next one' plain idle 50
is "$(on m1 volume show data/rows | grep 'move from')" "$moves" 'the evidence of the moves still stays'

# --- entries of an older leased, which lists no earlier revisions
limit INTENT 4096
limit MANIFESTS 4096
subject=ployz.v1.intent.namespace.idle
must_and_log as_leased last PLOYZ_INTENT $subject
older=$(sed -n 's/,"earlier":\[[^]]*\]//p' "$work/must.out")
for n in $(seq 16); do
	must_and_log as_leased append $subject "$older" any
done
limit INTENT "$(info INTENT 'int($s->{bytes} / 1024) + 12')"
project 14
like "$(cat "$work/must.out")" 'PLOYZ_INTENT (was|is still) nearly full' 'a log with such entries is compacted'
limit INTENT 4096
ok 'idle rolls back by 10 revisions' on m1 rollback idle --to 13 --yes
done_testing
