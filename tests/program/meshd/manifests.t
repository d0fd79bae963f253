#!/bin/sh
# test: gate, 10 s
# A key gets the manifests of its own namespaces from meshd, and no other from the bus.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/meshd.sh

need_nats "${NATS_VERSION-oldest}"
PATH=$BUILD/nats/$version:$PATH

key() { # key NAME COMMAND…: runs tests/tool/bus, which signs in with that key.
	key_file=$work/$1.conf
	shift
	BUS_SIGN=$key_file bus "$url" operator: "$@" 2>&1
}
served() { # served NAME REQUEST
	key "$1" request "ployz.v1.$machine.meshd.store.manifest" "$2"
}
add() { # add NAME OPTION…
	must ployzctl --context "$credentials/operator.conf" operator add "$@" --file "$work/$1.conf"
}
# later NAME COMMAND…: the bus drops a refused message without an answer, so these attempts wait at the same time.
later() {
	later_file=$work/attempt.$1
	shift
	key ci "$@" >"$later_file" &
	attempts="${attempts-} $!"
}

cluster_begin
printf 'bus = %s\nmachine = %s\n' "$url" "$machine" >>"$credentials/operator.conf"
within 60 says ': ready' || bail 'meshd is not ready'
for ns in shop blog; do
	must as leased append "ployz.v1.manifest.$ns" "{\"namespace\":\"$ns\",\"manifest\":{\"namespace\":\"$ns\",
		\"services\":{\"db\":{\"image\":\"db:1\",\"env\":{\"PASSWORD\":\"canary-$ns\"}}}}}" any
done
within 30 mirrored || bail 'the mirrors lack entries'
add ci --namespaces blog
add ada --namespaces '*' --system

like "$(served ci '{"sequence":2}')" canary-blog 'meshd gives a key the manifest of its namespace'
like "$(served ci '{"sequence":1,"namespace":"blog","mirror":true}')" canary-blog '  also the next one, from the mirror'
for request in '{"sequence":1}' '{"sequence":1,"mirror":true}' '{"sequence":1,"namespace":"shop"}'; do
	is "$(served ci "$request" | grep -Eo 'canary|db:1|is_outline' | xargs)" 'db:1 is_outline' "$request gives it an outline"
done
like "$(key ci request '$JS.ployz.API.STREAM.MSG.GET.PLOYZ_INTENT' '{"seq":1}')" '"message"' 'it reads the other streams itself'

n=0
for api in '$JS.ployz.API' "\$JS.$machine.API" '$JS.API'; do
	for verb in STREAM.MSG.GET.PLOYZ_MANIFESTS DIRECT.GET.PLOYZ_MANIFESTS STREAM.SNAPSHOT.PLOYZ_MANIFESTS \
		CONSUMER.CREATE.PLOYZ_MANIFESTS CONSUMER.CREATE.PLOYZ_MANIFESTS.a CONSUMER.DURABLE.CREATE.PLOYZ_MANIFESTS.a; do
		later $((n += 1)) request "$api.$verb" '{"seq":1}' 2
	done
done
# shellcheck disable=SC2086 # a list of pids
wait $attempts
is "$(grep -L 'Permissions Violation for Publish' "$work"/attempt.* | xargs -r tail -v)" '' "$version: the bus refuses its $n reads"

attempts=
for subject in '>' '_INBOX.>' '_INBOX.operator.*.*' "_INBOX.operator.$machine.>" "_INBOX.operator.$machine.*" '_R_.>'; do
	later "wide.$((n += 1))" listen "$subject" 1 2
done
# shellcheck disable=SC2086 # a list of pids
wait $attempts
is "$(grep -L 'Permissions Violation for Subscription' "$work"/attempt.wide.* | xargs -r tail -v)" '' \
	'and its subscriptions to the replies with manifests'

start "$work/received" env BUS_LISTENING="$work/listening" BUS_SIGN="$work/ci.conf" \
	bus "$url" operator: listen "_INBOX.operator.$machine.*.>" 1000 60
within 30 test -e "$work/listening" || bail 'the key has not subscribed'
like "$(key ada last PLOYZ_MANIFESTS ployz.v1.manifest.shop)" canary-shop 'a key for every namespace reads the stream'
like "$(as operator entries PLOYZ_MANIFESTS "$machine")" 'manifest\.shop' 'the password follows it'
like "$(served ada '{"sequence":1}')" canary-shop 'meshd answers that key in full'
as operator request '$JS.ployz.API.STREAM.INFO.PLOYZ_STATUS' '' >/dev/null
ok 'the first key receives the later replies to others' within 30 grep -q 'stream_info_response.*"name":"PLOYZ_STATUS"' "$work/received"
is "$(grep -ac 'canary\|manifest\.shop' "$work/received")" 0 '  but none of these entries'

done_testing
