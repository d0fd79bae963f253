#!/bin/sh
# test: long, 148 s
# Users' text stays text in every output. With control characters in the strings of a manifest, of the daemons' answers
# and of the stored entries, no verb prints such a character or a forged line. SEED selects other added fields.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

seed=${SEED:-1}

# printed FILE…: the number of different fields whose characters are in the files.
printed() {
	cat "$@" | grep -oE '(FORGED:|^# printed )[a-z_.]+' | sort -u | wc -l
}

# at_least NUMBER LEAST NAME
at_least() {
	ok "$3 ($1)" test "$1" -ge "$2"
}

# --- answers and entries: the transcripts of all verbs that use a cluster

# A verb stops early if it cannot find a machine or an instance. Each line is a transcript and the fields
# that stay as they are in it.
ties='deploy member.name machine instance instance.id id'
cat >"$work/replays" <<END
deploy deploy member.name progress.machine progress.instance
cluster deploy member.name
drain $ties
heal deploy machine member.id
standby deploy machine member.id service
data $ties
volume $ties
gateway deploy member.name
trace deploy member.name member.id machine instance instance.id namespace key host path service name
monitor deploy
traffic $ties namespace key service port name
describe deploy machine member.id
streams deploy member.name
commands deploy
access deploy
outage
namesakes
END
# shellcheck disable=SC2016 # the inner shell expands them
seed=$seed results=$work xargs -L 1 -P 3 sh -c \
	'POISON="$seed $*" tests/contain 600 "tests/program/ployzctl/$0.t" >"$results/$0.tap" 2>&1; echo "$?" >"$results/$0.code"' \
	<"$work/replays"
while read -r name _; do
	is "$(cat "$work/$name.code")" 0 "the commands of $name.txt print text as text" ||
		diag "$(grep -v '^ok \|^# printed ' "$work/$name.tap")"
	at_least "$(printed "$work/$name.tap")" 1 'and print changed fields'
done <"$work/replays"
at_least "$(printed "$work"/*.tap)" 160 'most fields of text have reached an output'
ok 'also a label of a metric' sh -c 'grep -A 1 "ployzctl .*metrics" "$1" | grep -q "^# printed "' sh "$work/monitor.tap"

# --- a manifest, with the real placerd

# manifest SUBJECT: a manifest in which tests/tool/poison.c has changed the strings.
manifest() {
	tr -d '\n\t' <<-END | sed "s/^/$1 /; s/\$/\\n/" | poison "$seed"
	{"namespace":"shop","volumes":{"data":{"owner":"1:2","perm":"0750"}},"services":{"db":{"image":"db:1"},"web":{
		"image":"web:1","command":["a"],"entrypoint":["b"],"env":{"A":"1"},"files":{"/etc/a":"b"},"labels":{"a":"b"},
		"ports":{"http":{"port":80}},"routes":[{"http":{"port":"http","hosts":["shop.test"],"path":"/a"}}],
		"ready":{"http":{"port":"http","path":"/a"}},"mounts":[{"volume":"data","target":"/a"}],"user":"a","hostname":"a",
		"working_dir":"/a","stop_signal":"TERM","cap_drop":["CHOWN"],"extra_hosts":["a:192.0.2.1"],"group_add":["a"],
		"aliases":["www"],"depends_on":["db"],"pre_deploy":{"command":["a"]}}}}
	END
}

append() {
	bus "$bus_url" append "ployz.v1.$1" "$2" any
}

# commit REVISION MANIFEST
commit() {
	release=$(append manifest.shop '{"namespace":"shop","revision":'"$1"',"deploy":"d'"$1"'","manifest":'"$2"'}')
	append intent.namespace.shop '{"namespace":"shop","revision":'"$1"',"deploy":"d'"$1"'","release":'"$release"',
		"services":[{"name":"web","slots":[{"slot":0,"machine":"m1","instance":"a","release":'"$release"'}]}]}' >/dev/null
}

# as_text LEAST ARGUMENT…: ployzctl prints at least that many changed fields, and all of them as text.
as_text() {
	least=$1
	shift
	(cd "$work" && PLOYZ_CONTEXT=./context ployzctl "$@") >"$work/output" 2>&1
	is "$(grep -aP '^\s*FORGED|[\x00-\x08\x0b-\x1f]|\xc2[\x80-\x9f]|\xe2\x80[\xa8-\xae]' "$work/output" | cat -v)" '' "$*"
	at_least "$(printed "$work/output")" "$least" 'it prints changed fields' || diag "$(cat -v "$work/output")"
}

# same_manifest FILE NAME: the file has the manifest in valid.json.
same_manifest() {
	is "$(ployzctl --json convert -f "$1" 2>&1)" "$(ployzctl --json convert -f "$work/valid.json" 2>&1)" "$2"
}

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
append intent.member.m1 "$(echo 'intent.member.m1 {"id":"m1","name":"box","life_cycle":"active","region":"home"}' |
	poison "$seed" region)" >/dev/null
append facts.m1 '{"machine":"m1"}' >/dev/null
append intent.region.home '{"name":"home","role":"compute"}' >/dev/null
echo '{"ok":{"engine":true,"arch":"x86_64","disk":100,"disk_free":50,
	"instances":[{"id":"a","namespace":"shop","service":"web","slot":0,"deploy":"d1","state":"ready"}]}}' >"$work/list.json"
start "$work/agentd.log" bus "$bus_url" answer ployz.v1.m1.agentd.list "$work/list.json"
start "$work/placerd.log" placerd --bus "$bus_url" --machine m1 --state "$work/state" --credentials "$work/none" \
	--config "$work/none" --log-level 7
within 30 grep -q ready "$work/placerd.log" || bail 'cannot start placerd'
within 30 bus "$bus_url" request ployz.v1.m1.agentd.list '{}' || bail 'cannot start the fake agentd'

manifest manifest >"$work/valid.json"
manifest invalid-manifest >"$work/invalid.json"
manifest unknown >"$work/undecodable.json"
commit 1 '{"namespace":"shop","services":{"web":{"image":"web:1"}}}'
as_text 1 plan -f valid.json
like "$(cat "$work/output")" 'FORGED:service.env:' 'among them the name of a variable'
as_text 1 --json plan -f valid.json
as_text 1 deploy -f valid.json
as_text 5 plan -f invalid.json
as_text 1 plan -f undecodable.json
as_text 5 convert -f valid.json
same_manifest "$work/output" 'the YAML of convert has the same values'
as_text 5 --json convert -f valid.json
same_manifest "$work/output" 'and so has its JSON'

commit 2 "$(cat "$work/valid.json")"
as_text 2 diff shop 1 2
as_text 5 ns manifest shop
same_manifest "$work/output" 'the YAML of a revision has the same values'

done_testing
