#!/bin/sh
# test: long, 6 s; needs: clients
# agentd moves volumes with a real engine and the real ployz-volume. One agentd is both ends, over loopback.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/engine.sh

engine_start || bail "$engine_reason"

tag=t$$
ns=shop$tag
image=plt-copies:$tag
bridge=plco$(($$ % 100000))
bus_machine=m$tag
instance=$ns.web.0.d1

clean() {
	engine_api DELETE "/containers/$instance?force=1"
	for name in "ployz.$ns.data" "ployz.$ns.data.2" "ployz.$ns.empty" "ployz.$ns.empty.2" "ployz.$ns.other.2" "compose-$tag"; do
		engine_api DELETE "/volumes/$name"
	done
	engine_api DELETE "/networks/plt-$tag"
	engine_image_rm "$image"
	ip link del "$bridge"
	nft delete table inet "$bridge"
	nft delete table bridge "$bridge"
}

ask() {
	run "$BUILD/tool/bus" "$bus_url" request "ployz.v1.$bus_machine.agentd.$1" "$2"
}

# order VERB FIELDS: sends a command of the deploy.
order() {
	ask "$1" "{\"namespace\":\"$ns\",\"epoch\":1,\"deploy\":\"d1\",\"generation\":1,\"opened\":$opened,$2}"
}

answers() {
	pattern=$1
	shift
	"$@"
	printf '%s' "$out" | grep -Eq "$pattern"
}

# step VERB VOLUME GENERATION [FIELDS]: repeats a command until its step is final, and succeeds if it is done.
step() {
	within 60 answers '"state":"(done|failed)"' order "volume.$1" "\"volume\":\"$2\",\"volume_generation\":$3${4:+,$4}"
	answers '"state":"done"' true || { diag "$1: $out$err" && false; }
}

# send VOLUME PASS FINAL
send() {
	step receive "$1" 2 && step send "$1" 1 "\"pass\":$2,\"final\":$3,$(printf '%s' "$out" | grep -o '"ticket":{[^}]*}')"
}

digest() {
	step confirm "$1" "$2" && printf '%s' "$out" | grep -o '"digest":"[^"]*"'
}

# Creates an engine volume unless it exists, and prints its directory.
directory() {
	engine_api POST /volumes/create -H 'Content-Type: application/json' -d "{\"Name\":\"$1\"}" |
		sed -n 's/.*"Mountpoint":"\([^"]*\)".*/\1/p'
}

at_end 'clean >/dev/null 2>&1'
engine_image "$image" || bail 'the image was not made'
# shellcheck disable=SC2119 # its arguments are optional
{ bus_start && streams_make; } || bail 'the bus did not start'
"$BUILD/tool/bus" "$bus_url" append "ployz.v1.intent.member.$bus_machine" \
	"{\"id\":\"$bus_machine\",\"subnet\":\"10.101.$(subnet_number).0/24\",\"life_cycle\":\"active\"}" 0 >"$work/out"
opened=$("$BUILD/tool/bus" "$bus_url" append "ployz.v1.intent.namespace.$ns" \
	"{\"namespace\":\"$ns\",\"writer\":\"d1\",\"epoch\":1,\"generation\":1,\"open\":{\"deploy\":\"d1\",\"epoch\":1,\"generation\":1}}" any)
start "$work/volume.log" ployz-volume --listen "$work/volume.sock" --state "$work/volume"
start "$work/agentd.log" agentd --bus "$bus_url" --machine "$bus_machine" --state "$work/agentd" --run "$work" \
	--config "$work/none" --credentials "$work/none" --engine "$DOCKER_HOST" --network "plt-$tag" --bridge "$bridge" \
	--volume-socket "$work/volume.sock"

old=$(directory "ployz.$ns.data")
compose=$(directory "compose-$tag")
{ [ -d "$old" ] && [ -d "$compose" ] && [ -d "$(directory "ployz.$ns.empty")" ]; } || bail 'the volumes were not made'
echo one >"$old/changed"
echo one >"$old/removed"
echo kept >"$compose/file"
chown 70:71 "$old"
chmod 700 "$old"

within 60 answers '"files":2.*"free_bytes"' ask volume.list "{\"namespace\":\"$ns\",\"measure\":true}"
like "$out" '"files":2.*"free_bytes":[1-9]' 'the list has sizes and the free space'
unlike "$out" '"problem"|"error"' 'and no problem'

ok 'the deploy gets the lock' within 30 answers instances\|'^{"ok"' order lock '"holder":"m1","reserve":{}'
ok 'a first pass' send data 1 false
echo two >"$old/changed"
rm "$old/removed"
for volume in data empty; do
	ok "$volume is sealed" step seal "$volume" 1
	ok 'the final pass' send "$volume" 2 true
	source_digest=$(digest "$volume" 1)
	is "$(digest "$volume" 2)" "${source_digest:-a digest}" 'both ends confirm the same digest'
done
new=$(directory "ployz.$ns.data.2")
ok 'the copy has the last state of the files' diff -r "$old" "$new"

service="{\"name\":\"web\",\"image\":\"$image\",\"command\":[\"/bin/sleep\",\"600\"],\"ready\":{\"running\":\"100ms\"},
	\"mounts\":[{\"volume\":\"data\",\"target\":\"/www\"},{\"volume\":\"empty\",\"target\":\"/etc\"}]}"
ok 'an instance starts on the copies' within 60 answers '"state":"ready"' order start \
	"\"instance\":\"$instance\",\"slot\":0,\"service\":$service,\"volumes\":{\"data\":{},\"empty\":{}},
	\"generations\":{\"data\":\"2\",\"empty\":\"2\"}" || diag "$out$err"
is "$(stat -c '%u:%g %a' "$new")" '70:71 700' 'the top directory keeps its owner and mode'
ok 'an empty copy is not filled from the image' test ! -e "$(directory "ployz.$ns.empty.2")/version"
ask volume.list "{\"namespace\":\"$ns\",\"volumes\":[\"data\"]}"
like "$out" "data\\.2\",\"received\":true,\"users\":\\[\"$instance\"\\]" 'the list names the user of a copy'
unlike "$out" '"error"' 'which can move again'

ok 'a volume of Compose is adopted' step adopt other 2 "\"source\":\"compose-$tag\""
is "$(cat "$(directory "ployz.$ns.other.2")/file" "$compose/file" | xargs)" 'kept kept' 'as a copy'
ok 'an abort' step abort other 2
run engine_api GET "/volumes/ployz.$ns.other.2"
like "$out$err" 404 'deletes the new copy'

done_testing
