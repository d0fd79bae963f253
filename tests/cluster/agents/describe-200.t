#!/bin/sh
# test: long, 85 s; needs: agents
# `describe` stays within 16 KB for 200 machines with 100 namespaces, whether they are healthy or not. The store is real,
# and the daemons are fakes: all machines give the same answers, so all namespaces have the same ids for their instances.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

LIMIT=16000
now=$(date -u +%Y-%m-%dT%H:%M:%S.000Z)
why=$(printf '%01024d' 0)
largest=0

append() { # append SUBJECT JSON
	bus "$bus_url" append "ployz.v1.$1" "$2" any || bail "cannot append to $1"
}
id_of() {
	printf 'machine%05d' "$1"
}
# each_namespace TEXT: prints a JSON list with the text for each namespace, whose name replaces NS.
each_namespace() {
	seq -f 'project-%g' 100 | awk -v text="$1" '{ item = text; gsub(/NS/, $1, item); printf "%s%s", (NR > 1 ? "," : "["), item }
		END { print "]" }'
}

# fake SUBJECT JSON: every machine answers these requests with the value, until $work/SUBJECT is written again.
fake() {
	echo "{\"ok\":$2}" >"$work/$1"
	start "$work/fake.log" bus "$bus_url" answer "ployz.v1.*.$1" "$work/$1"
	fakes="$fakes $started"
	within 30 bus "$bus_url" request "ployz.v1.any.$(echo "$1" | tr '*' x)" '{}' || bail "cannot answer $1"
}

# describes CODE NAME [NS]: checks the exit code and the size of both formats. Leaves the text in $out.
describes() {
	for format in --json ''; do
		run ployzctl $format describe ${3:+"$3"}
		size=$(wc -c <"$work/run.out")
		exits "$1" "$2 $format"
		ok "it has $size bytes" test "$size" -le $LIMIT
		[ "$size" -le "$largest" ] || largest=$size
		[ -z "$format" ] || cp "$work/run.out" "$work/json"
	done
}
# accounts PART: prints the number of items that the JSON shows or names as left out.
accounts() {
	jq --arg part "$1" '(.[$part] | length) + ([.left_out[] | select(.part == $part).count] | add)' "$work/json"
}

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = %s\n' "$bus_url" "$(id_of 1)" >"$work/context"
export PLOYZ_CONTEXT="$work/context"

for n in $(seq 200); do
	id=$(id_of "$n")
	append "intent.member.$id" '{"id":"'"$id"'","name":"host-'"$n"'","life_cycle":"active","region":"region-'$((n % 4))'"}'
done >/dev/null
for n in $(seq 100); do
	ns=project-$n one=$(id_of $((2 * n - 1))) other=$(id_of $((2 * n)))
	common='"namespace":"'$ns'","revision":1,"deploy":"d'$n'"'
	release=$(append "manifest.$ns" '{'"$common"',"manifest":{"namespace":"'"$ns"'","volumes":{"data":{}},"services":{
		"web":{"image":"web:1","replicas":2},"db":{"image":"db:1","mounts":[{"volume":"data","target":"/data"}]}}}}')
	append "intent.namespace.$ns" '{'"$common"',"release":'"$release"',"operator":"ada","at":"'"$now"'","why":"'"$why"'",
		"services":[{"name":"db","slots":[{"slot":0,"instance":"b0","machine":"'"$one"'"}]},{"name":"web","slots":[
		{"slot":0,"instance":"w0","machine":"'"$one"'"},{"slot":1,"instance":"w1","machine":"'"$other"'"}]}],
		"routes":[{"key":"'"$ns"'.test/","service":"web","port":"http"}],
		"volumes":[{"name":"data","machine":"'"$one"'","generation":1}]}'
done >/dev/null

fakes=
instance='"namespace":"any","service":"any","slot":0,"state":"ready"'
fake '*.status' '{"problems":[]}'
fake agentd.list '{"engine":true,"instances":[{"id":"b0",'"$instance"'},{"id":"w0",'"$instance"'},{"id":"w1",'"$instance"'}]}'
fake agentd.volume.list '{"copies":'"$(each_namespace '{"namespace":"NS","volume":"data","generation":1,"state":"live"}')"'}'
fake routed.routes '{"routes":'"$(each_namespace \
	'{"key":"NS.test/","kind":"http","namespace":"NS","service":"web","servers":[{"instance":"w0","state":"ready"}]}')"'}'
fake leased.lease.list '{}'
fake meshd.store.usage '{}'

describes 0 'a healthy cluster'
like "$out" '^observed: 200/200 machines answer, 300/300 replicas ready in 100 namespaces' 'the totals cover everything'
like "$out" '^  region region-1, 50 active: host-1, host-5, .* and 40 more \[observed daemons: ok\]' 'machines are grouped'
like "$out" '^  [0-9]+ services in good condition: `ployzctl ps`$' 'it names what is left out, and the command'
is "$(accounts namespaces) $(accounts services) $(accounts routes) $(accounts volumes)" '100 200 100 100' \
	'each item is shown or counted'
[ -z "${SHOW-}" ] || diag "$out"

append status.deploy.project-99.f1 '{"deploy":"f1","namespace":"project-99","phase":"failed","at":"'"$now"'",
	"why":"'"$why"'","failure":{"code":"FAILED","message":"the last of many"}}' >/dev/null
append intent.namespace.zoo '{"namespace":"zoo","revision":1,
	"services":[{"name":"web","slots":[{"slot":0,"instance":"gone","machine":"'"$(id_of 7)"'"}]}]}' >/dev/null
echo '{"ok":{"problems":[{"kind":"disk-full","what":"a '"$why"'"},{"kind":"disk-full","what":"b"},
	{"kind":"open-files","what":"c","next":"'"$why$why"'"}]}}' >"$work/*.status"
describes 1 'three problems in each daemon'
is "$(accounts problems)" 3601 'each problem is shown or counted'
like "$out" '^  instance gone of zoo/web on machine host-7' 'the last problem is shown, because it is of another kind'
like "$out" '^    reason: the last of many$' 'so is the failed deploy'
like "$out" '^  zoo/web, on host-7 \[observed: 0/1 ready\]$' 'and the service that is not ready'

# shellcheck disable=SC2086 # a list of pids
for pid in $fakes; do end_pid "$pid"; done
describes 1 'no machine answers'
like "$out" '^observed: 0/200 machines answer, 0/301 replicas ready in 101 namespaces, 301 unknown' 'nothing counts as ready'
like "$out" '^  [0-9]+ problems: `ployzctl doctor`$' 'it names the command for the other problems'
[ -z "${SHOW-}" ] || diag "$out"
describes 1 'one namespace' project-50
like "$out" '^  project-50/data on host-99 \[observed: unknown; ' 'its volume is shown'

echo "# figure describe_200_kb=$(awk "BEGIN { printf \"%.1f\", $largest / 1000 }")"
done_testing
