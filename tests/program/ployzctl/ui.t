#!/bin/sh
# test: gate, 7 s
# The server of `ployzctl ui` without a browser: its files, its refusals, and a stream of a real store.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
bus_start && streams_make || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
bus "$bus_url" append ployz.v1.intent.member.m1 '{"id":"m1","name":"box","life_cycle":"active"}' any >/dev/null
start "$work/ui.log" ployzctl --context "$work/context" ui
ui_pid=$started
within 30 grep -q '^http' "$work/ui.log" || bail "$(cat "$work/ui.log")"
base=$(sed -n 's,/#token=.*,,p' "$work/ui.log")
token="Authorization: Bearer $(sed -n 's/.*#token=//p' "$work/ui.log")"

status() { # status PATH [CURL-OPTION…]
	status_path=$1
	shift
	curl -s --noproxy '*' --max-time 10 --path-as-is -o "$work/body" -w '%{http_code}' "$@" "$base$status_path"
}

is "$(for file in ployzctl/report/ui/page/*; do
	[ "$(status "/${file##*/}")" = 200 ] && cmp -s "$file" "$work/body" || echo "$file"
done)" '' 'the program has every file of the page'
is "$(status /../ui.c -H "$token")" 404 'and no other'
is "$(status /stream)" 403 'the stream needs the token'
is "$(status /stream -H "$token" -H 'Host: rebound.test')" 403 'and the exact Host'
is "$(status /stream -H "$token" -H 'Origin: null')" 403 'and no foreign Origin'
is "$(status /stream -H "$token" -d body)" 405 'only GET is served'

start "$work/stream" curl -sN --noproxy '*' -H "$token" "$base/stream"
ok 'a stream has the log' within 30 grep -q '"schema":"member".*"name":"box"' "$work/stream"
bus "$bus_url" append ployz.v1.intent.namespace.shop '{"namespace":"shop","revision":1,"why":"a\nb"}' any >/dev/null
ok 'and each new entry, as one line' within 30 grep -qF '"why":"a\nb"' "$work/stream"
page=$(sed -n '1s/.*"page":"\([a-z0-9]*\)".*/\1/p' "$work/stream")
for topic in nosuch status/more history 'history/a.b' 'logs/*' deploys/a/b logs logs/a/b/c logs/a/1 logs/a/b/1/2 output/a output/a/1 '' /; do
	is "$(status "/watch?page=$page&topic=$topic" -H "$token")" 400 "the topic '$topic' is refused"
done
is "$(status '/watch?page=other&topic=status' -H "$token")" 404 'so is another page'
is "$(status "/watch?page=$page&topic=history/shop&topic=history/blog&topic=logs/shop" -H "$token")" 200 'a page chooses its topics'
ok 'a topic has a value' within 30 grep -qF '"key":"history/shop","value":[{"revision":1' "$work/stream"
ok 'or an error' within 30 grep -q '"key":"history/blog","error":"cannot find namespace blog' "$work/stream"
bus "$bus_url" append ployz.v1.manifest.voice '{"namespace":"voice","revision":1,"manifest":{"namespace":"voice","services":
	{"talk":{"image":"t","ports":{"p":{"port":80}},"publish":[{"port":"p","host_port":9987,"address":"0.0.0.0"}]}}}}' any >/dev/null
status "/watch?page=$page&topic=ports" -H "$token" >/dev/null
bus "$bus_url" append ployz.v1.intent.namespace.voice '{"namespace":"voice","revision":1,"release":1,
	"services":[{"name":"talk","slots":[{"slot":0,"instance":"t0","machine":"m1"}]}]}' any >/dev/null
ok 'the published ports follow the log' within 30 grep -q '"key":"ports".*"label":"9987/tcp","machines":\["m1"\]' "$work/stream"

kill -TERM "$ui_pid"
wait "$ui_pid"
is $? 0 'the command ends with an open page'
done_testing
