#!/bin/sh
# test: long, 72 s; needs: clients
# agentd against real nats-servers and a real container engine: locks, images, instances, facts, output, presumed abort.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/engine.sh

engine_start || bail "$engine_reason"

bus=$BUILD/tool/bus
tag=t$$
image=plt-agentd:$tag
network=plt-agentd-$tag
bridge=plag$(($$ % 100000))
subnet=10.101.$(subnet_number)
# An engine leaves its link behind when it exits.
at_end "ip link del $bridge 2>/dev/null"
at_end "nft delete table inet $bridge; nft delete table bridge $bridge"
epoch=1
deploy=d1
opened=0
host_port=$(free_port)
second_port=$(free_port)

# ask VERB JSON: stores the answer in $out and the exit code in $code.
ask() {
	run "$bus" "$bus_url" request "ployz.v1.$bus_machine.agentd.$1" "$2" 60
}

# The fields that every command begins with.
fields() {
	printf '"namespace":"%s","epoch":%d,"deploy":"%s","generation":1,"opened":%d' "$ns" "$epoch" "$deploy" "$opened"
}

# slots SERVICE=INSTANCE…: services of a head that name these instances.
slots() {
	slots_text=
	for slot; do
		slots_text=$slots_text${slots_text:+,}$(printf '{"name":"%s","slots":[{"slot":0,"instance":"%s","machine":"%s","deploy":"%s"}]}' \
			"${slot%%=*}" "${slot#*=}" "$bus_machine" "${slot##*.}")
	done
	printf '[%s]' "$slots_text"
}

# head OPEN COMMITTED SERVICES: appends the head of $ns, written by $deploy, and sets $opened to its sequence.
head_append() {
	"$bus" "$bus_url" append "ployz.v1.intent.namespace.$ns" \
		"$(printf '{"namespace":"%s","writer":"%s","epoch":%d,"generation":1,"deploy":"%s","services":%s%s}' \
			"$ns" "$deploy" "$epoch" "$2" "$3" "$1")" any >"$work/sequence"
	opened=$(cat "$work/sequence")
}

# open_deploy DEPLOY EPOCH [COMMITTED [SLOTS…]]: appends the deploy's opening entry.
open_deploy() {
	deploy=$1 epoch=$2 committed=${3-}
	shift 2
	[ $# -eq 0 ] || shift
	head_append "$(printf ',"open":{"deploy":"%s","epoch":%d,"generation":1}' "$deploy" "$epoch")" "$committed" \
		"$(slots "$@")"
}

# commit SLOTS…: appends the commit of $deploy. close_deploy COMMITTED SLOTS…: closes $deploy without a commit.
commit() {
	kept=$opened
	head_append '' "$deploy" "$(slots "$@")"
	opened=$kept
}

close_deploy() {
	kept=$opened
	close_committed=$1
	shift
	head_append '' "$close_committed" "$(slots "$@")"
	opened=$kept
}

# order NAME SLOT [MORE FIELDS OF THE SERVICE [MORE FIELDS OF THE REQUEST]]: the request that starts an instance.
order() {
	printf '{%s,"instance":"%s","slot":%d,"service":{"name":"%s","image":"%s"%s}%s}' \
		"$(fields)" "$ns.$1.$2.$deploy" "$2" "$1" "$image" "${3:+,$3}" "${4:+,$4}"
}

ref() {
	printf '{%s,"instance":"%s"%s}' "$(fields)" "$1" "${2:+,$2}"
}

lock() {
	printf '{%s,"holder":"m1","reserve":{%s}}' "$(fields)" "${1-}"
}

# Prints the last fact of the namespace, one instance per line.
fact_lines() {
	"$bus" "$bus_url" last PLOYZ_FACTS "$facts.$ns" | sed 's/{"id"/\n{"id"/g'
}

# fact ID FIELD
fact() {
	fact_lines | grep -F "\"id\":\"$1\"" | sed -n "s/.*\"$2\":\"\{0,1\}\([^\",}]*\).*/\1/p"
}

# Podman 4 tries to raise its resource limits, which this machine may not permit.
engine_ulimits() {
	printf ',"Ulimits":[{"Name":"nofile","Soft":1024,"Hard":1024},{"Name":"nproc","Soft":1024,"Hard":1024}]'
}

fact_is() {
	[ "$(fact "$1" "$2")" = "$3" ]
}

agentd_start() {
	start "$work/agentd.log" agentd --bus "$bus_url" --machine "$bus_machine" --state "$work/agentd" \
		--run "$work" --config "$work/none" --credentials "$work/none" --engine "$DOCKER_HOST" \
		--network "$network" --bridge "$bridge" "$@"
	agentd_pid=$started
}

agentd_answers() {
	"$bus" "$bus_url" request "ployz.v1.$bus_machine.agentd.status" '{}'
}

status_says() {
	agentd_answers | grep -q "$1"
}

# agentd drops a command that has waited 4 s for the adoption. On a busy machine, Podman may answer only the second attempt.
await_adoption() {
	within 120 status_says '"adopted":true' || bail 'agentd has not adopted its containers'
}

clean() {
	for container in $(engine_containers "ployz.machine=$bus_machine"); do
		engine_api DELETE "/containers/$container?force=1&v=1"
	done
	engine_api DELETE "/networks/$network"
	engine_image_rm "$image"
}

# On a shared engine, the test's containers are identified by this machine's label, which is unique to the test.
bus_machine=m$tag
facts=ployz.v1.facts.$bus_machine
ns=shop
at_end clean
ok 'the image is made' engine_image "$image" one
bus_start || bail 'the two servers did not start'
streams_make || bail 'the streams were not made'
open_deploy d1 1

# Before this machine has a record.
agentd_start
ok 'it answers' within 30 agentd_answers
locks() {
	ask lock "$(lock)"
	[ "$code" -eq 0 ]
}
within 30 locks
ask start "$(order web 0)"
like "$out" 'NOT_READY.*no member record' 'without a member record nothing is started, and it says why'
machine='{"id":"'$bus_machine'","name":"'$bus_machine'","subnet":"'$subnet'.0/24","life_cycle":"active"}'
"$bus" "$bus_url" append "ployz.v1.intent.member.$bus_machine" "$machine" 0 >"$work/out"
network_is_there() {
	engine_api GET "/networks/$network"
}
ok 'the network comes with the record' within 30 network_is_there

# Locks.
ask lock "$(lock '"host_ports":[{"port":'"$host_port"',"protocol":"tcp"}],"memory":1048576,"routes":["shop.example/"]')"
exits 0 'a lock is given'
shop_opened=$opened
ns=other
open_deploy dx 1
ask lock "$(lock '"routes":["shop.example/"]')"
like "$out$err" 'REFUSED.*shop.example/.*namespace shop' 'another namespace is refused the same route, naming who has it'
ask lock "$(lock '"host_ports":[{"port":'"$host_port"',"protocol":"tcp"}]')"
like "$out$err" "REFUSED.*$host_port.*namespace shop" 'and the same host port'
ns=shop deploy=d1 opened=$shop_opened
# A holder renews its lock with its lease.
renew() {
	while sleep 8; do
		"$bus" "$bus_url" request "ployz.v1.$bus_machine.agentd.fence" "{$(fields)}" >"$work/renewal"
	done
}
renewed() {
	[ -z "${renew_pid-}" ] || end_pid "$renew_pid"
	renew &
	renew_pid=$!
	end_later "$renew_pid"
}
renewed

# Images.
prepare() {
	printf '{%s,"image":"%s","pull":"%s"}' "$(fields)" "$1" "$2"
}
prepared() {
	ask prepare "$(prepare "$1" "$2")"
	printf '%s' "$out" | grep -q "\"state\":\"$3\""
}
ok 'an image that is here is ready' within 30 prepared "$image" missing ready
prepared "$image" missing ready
like "$out" '"digest":"sha256:' 'and its id is told'
ok 'one that is not, and must not be fetched, has failed' within 30 prepared plt-none:1 never failed

# An instance.
ask start "$(order web 0 '"ports":{"http":{"port":8080}},"command":["/bin/testsvc","--port","8080"],"env":{"COLOR":"red"},"files":{"/etc/app.conf":"hello"},"publish":[{"port":"http","host_port":'"$host_port"'}]')"
exits 0 'a start is accepted'
id=$ns.web.0.$deploy
ok 'it becomes ready' within 30 fact_is "$id" state ready
address=$(fact "$id" address)
like "$(ip -4 addr show "$bridge")" "$subnet.1/24" 'the bridge has the first address'
like "$address" "^$subnet\." 'its fact has its address'
is "$(curl -s --max-time 5 "http://$address:8080/env/COLOR")" red 'its environment'
is "$(curl -s --max-time 5 "http://$address:8080/file/etc/app.conf")" hello 'its file'
is "$(curl -s --max-time 5 "http://127.0.0.1:$host_port/env/COLOR")" red 'its published port'
before=$(engine_containers "ployz.machine=$bus_machine")
ask start "$(order web 0)"
like "$out" '"state":"ready"' 'asked again, it tells how it is'
is "$(engine_containers "ployz.machine=$bus_machine")" "$before" 'and makes no second container'
ask list '{"images":["'$image'","plt-none:1"]}'
like "$out" "\"id\":\"$id\"" 'the list shows it'
like "$out" '"port":'"$host_port"'.*"owner":"shop/web"' 'and its host port, with its owner'

# The packet filter.
has_tables() {
	nft list map inet "$bridge" sources | grep -q "$address : goto from-$ns" &&
		nft list map bridge "$bridge" addresses | grep -q "$address : goto from-$ns"
}
ok "the packet filter has the instance's address" has_tables
nft delete table inet "$bridge"
ok 'a table that somebody removes comes back' within 30 has_tables

# Output.
start_listener "$work/lines" "$bus" "$bus_url" listen ployz.v1.progress.$bus_machine.stream1 100 60 \
	"ployz.v1.$bus_machine.agentd.logs" '{"stream":"stream1","namespace":"shop","follow":true}'
listen_pid=$started
ok 'its output is followed' within 30 grep -q '"instances":1' "$work/lines"
curl -s --max-time 5 "http://$address:8080/said" >"$work/out"
ok 'and comes as lines' within 30 grep -q '"kind":"line".*"stream":"std' "$work/lines"
ask logs '{"stream":"stream1","namespace":"shop","stop":true}'
end_pid "$listen_pid"

# Failures and their reasons.
ask start "$(order bad 0 '"command":["/bin/testsvc","--port","8080","--exit","7","--die-after","100"],"ready":{"exec":["/bin/false"]}')"
ok 'one that exits has failed' within 30 fact_is "$ns.bad.0.$deploy" state failed
like "$(fact_lines)" 'exit code 7 before it was ready' 'with its exit code as the reason'
start_listener "$work/entries" "$bus" "$bus_url" listen "_R_.$facts.$ns" 100 20
entries_pid=$started
ask start "$(order slow 0 '"command":["/bin/testsvc","--port","8080"],"ports":{"http":{"port":9}},"ready":{"tcp":{"port":"http"},"interval":"100ms","retries":3}')"
ok 'one that never answers has failed' within 30 fact_is "$ns.slow.0.$deploy" state failed
like "$(fact_lines)" 'not ready after 3 probes: port 9: Connection refused' 'with the probe that did as the reason'
ok 'before that it was told as starting' grep -q "\"id\":\"$ns.slow.0.$deploy\"[^{}]*\"state\":\"starting\"" "$work/entries"
end_pid "$entries_pid"
ask start "$(printf '%s' "$(order none 0)" | sed "s/$image/plt-none:1/")"
ok 'one whose image is not here has failed' within 30 fact_is "$ns.none.0.$deploy" state failed
like "$(fact_lines)" 'cannot create the container: .*o such image' "in the engine's words"

# HTTP and exec probes; a service that becomes unready and recovers.
ask start "$(order web 1 '"ports":{"http":{"port":8080}},"command":["/bin/testsvc","--port","8080"],"ready":{"http":{"port":"http","path":"/health"},"interval":"200ms"}')"
ask start "$(order ex 0 '"command":["/bin/testsvc","--port","8080"],"ready":{"exec":["/bin/sh","-c","test -f /etc/version"]}')"
two=$ns.web.1.$deploy
ok 'ready by http' within 30 fact_is "$two" state ready
ok 'ready by exec' within 30 fact_is "$ns.ex.0.$deploy" state ready
curl -s --max-time 5 "http://$(fact "$two" address):8080/sick" >"$work/out"
ok 'sick: unready' within 30 fact_is "$two" state unready
curl -s --max-time 5 "http://$(fact "$two" address):8080/well" >"$work/out"
ok 'well: ready again' within 30 fact_is "$two" state ready

# The engine restarts a container: its address may change, and its restart count increases.
restarted() {
	fact_is "$two" state ready && [ "$(fact "$two" restarts)" = 1 ]
}
curl -s --max-time 5 "http://$(fact "$two" address):8080/exit/3" >"$work/out"
ok 'it ends by itself and the engine starts it again' within 15 restarted
# A kill through the engine's API counts as a stop, so the engine does not restart the container. With Podman, agentd
# restarts it at once.
fell() {
	fact_is "$two" state failed || fact_is "$two" restarts 2
}
engine_api POST "/containers/$two/kill?signal=KILL" >"$work/out"
ok 'killed from outside: it has ended' within 30 fell
[ "$(fact "$two" state)" != failed ] ||
	like "$(fact "$two" reason)" 'exit code 137' 'and the engine will not restart it'
engine_api POST "/containers/$two/start" >"$work/out"
ok 'started again: ready again' within 30 fact_is "$two" state ready

# Stop, resume, drain, remove.
ask stop "$(ref "$two")"
ok 'stopped' within 15 fact_is "$two" state stopped
ask resume "$(ref "$two")"
ok 'resumed' within 15 fact_is "$two" state ready
ask drain "$(ref "$two")"
like "$out" '"state":"draining"' 'draining'
curl -s --max-time 5 "http://$(fact "$two" address):8080/" >"$work/out"
is "$?" 0 'while draining it serves'
ask remove "$(ref "$two")"
ok 'removed' within 15 fact_is "$two" state gone
is "$(engine_containers "ployz.instance=$two" "ployz.machine=$bus_machine")" '' 'and no container of it is left'
ask remove "$(ref "$ns.web.7.$deploy")"
is "$out" '{"ok":{"sequence":0}}' 'what does not exist is reported so'

# A restarted agentd adopts the containers: it restarts none of them, and writes only facts that have changed.
started_at() {
	engine_api GET "/containers/$id/json" | sed -n 's/.*"StartedAt":"\([^"]*\)".*/\1/p'
}
sequence() {
	"$bus" "$bus_url" request '$JS.ployz.API.STREAM.INFO.PLOYZ_FACTS' '' | sed -n 's/.*"last_seq": *\([0-9]*\).*/\1/p'
}
at=$(started_at)
last=$(sequence)
kill -9 "$agentd_pid"
within 30 gone "$agentd_pid"
is "$(curl -s --max-time 5 "http://$address:8080/env/COLOR")" red 'without agentd its containers go on'
agentd_start
adopted() {
	ask list '{}' && printf '%s' "$out" | grep -q "\"id\":\"$id\".*\"state\":\"ready\""
}
ok 'a new agentd adopts them' within 30 adopted
sleep 1
is "$(started_at)" "$at" 'without starting them again'
is "$(sequence)" "$last" 'and without writing what did not change'
commit "web=$id"
open_deploy d2 2 d1 "web=$id"
d2_opened=$opened
ask lock "$(lock)"
exits 0 'the next deploy locks'
epoch=1 deploy=d1
ask start "$(order web 8)"
like "$out" 'FENCED.*deploy d2 with epoch 2' 'an earlier epoch is refused'
open_deploy d3 3 d1 "web=$id"
d3_opened=$opened
ask fence "{$(fields)}"
like "$out" '"epoch":3' 'a fence returns the epoch'
epoch=2 deploy=d2 opened=$d2_opened
ask remove "$(ref "$id")"
like "$out" 'FENCED.*deploy d3 with epoch 3' 'so is one that another deploy has superseded'
kill -9 "$agentd_pid"
within 30 gone "$agentd_pid"
agentd_start
within 60 adopted
ask remove "$(ref "$id")"
like "$out" 'FENCED' 'also after a restart'
epoch=3 deploy=d3 opened=$d3_opened
ask lock "$(lock)"
exits 0 'its own holder locks'
renewed

# Instances that have ended are dropped from the list at the next deploy.
unlike "$(fact_lines)" '"state":"gone"' 'what had ended left the list with the next deploy'

# pre_deploy.
pre() {
	printf '{%s,"service":{"name":"%s","image":"%s","pre_deploy":{"command":%s,"timeout":"%s"}}}' \
		"$(fields)" "$1" "$image" "$2" "$3"
}
ran() {
	ask run "$1"
	printf '%s' "$out" | grep -q "\"state\":\"$2\""
}
good=$(pre good '["/bin/sh","-c","echo migrating; cat /etc/version"]' 5s)
# The output is sealed to the connection of the deploy's last request, so nothing else may ask.
end_pid "$renew_pid"
renew_pid=
start_listener "$work/run.lines" "$bus" "$bus_url" listen ployz.v1.progress.$bus_machine.d3 3 20 \
	"ployz.v1.$bus_machine.agentd.run" "$good"
ok 'the output of a pre_deploy command comes as progress' within 30 grep -q '"message":"migrating"' "$work/run.lines"
renewed
ok 'the command ends' within 30 ran "$good" 'done'
ok 'one that fails' within 30 ran "$(pre poor '["/bin/sh","-c","echo no such table; exit 4"]' 5s)" failed
ran "$(pre poor '["/bin/sh","-c","echo no such table; exit 4"]' 5s)" failed
like "$out" 'exit code 4; its last line: .output:shop/' 'says with what, and refers to its last line'
quote=$(printf '%s' "$out" | sed 's|.*/\([0-9a-f]*\)].*|\1|')
ask quotes '{"namespace":"shop"}'
like "$out" "\"id\":\"$quote\",\"text\":\"no such table" 'which agentd keeps'
ok 'one that does not end' within 15 ran "$(pre long '["/bin/sleep","60"]' 1s)" failed
# Their removal is still in progress when their end is reported.
none_left() {
	! engine_api GET "/containers/json?all=1" | grep -q '"/shop\.[a-z]*\.-1\.'
}
ok 'nothing of them is left' within 30 none_left

# A worker without a port is ready after it has run for the configured time. One that exits earlier is run only once.
worker() {
	printf '"command":["/bin/sh","-c","%s"],"ready":{"running":"%s"}%s' "$1" "${3:-1s}" "${2:+,$2}"
}
ask start "$(order worker 0 "$(worker 'sleep 600' '"stop_grace":"1s"' 4s)")"
ask start "$(order early 0 "$(worker 'echo once >>/data/runs; sleep 0.3; exit 3' '"mounts":[{"volume":"runs","target":"/data"}]')" \
	'"volumes":{"runs":{}},"new_volumes":["runs"]')"
ok 'a worker is not ready at once' within 30 fact_is "$ns.worker.0.$deploy" state starting
ok 'it is when it has run for its time' within 30 fact_is "$ns.worker.0.$deploy" state ready
ok 'one that ends before has failed' within 30 fact_is "$ns.early.0.$deploy" state failed
ask start "$(order count 0 "$(worker 'cat /data/runs; sleep 600' '"mounts":[{"volume":"runs","target":"/data"}],"stop_grace":"1s"')" \
	'"volumes":{"runs":{}}')"
ok 'a volume that exists is mounted' within 30 fact_is "$ns.count.0.$deploy" state ready
is "$(engine_api GET "/containers/$ns.count.0.$deploy/logs?stdout=1" | tr -cd 'a-z')" once 'it has run once, not twice'
ask start "$(order lost 0 "$(worker 'sleep 600' '"mounts":[{"volume":"lost","target":"/data"}]')" '"volumes":{"lost":{}}')"
ok 'one whose volume does not exist has failed' within 30 fact_is "$ns.lost.0.$deploy" state failed
like "$(fact_lines)" 'volume lost .*ployz.shop.lost.*restore the volume' 'with the volume and what to do'
at_end 'engine_api DELETE /volumes/ployz.shop.runs >/dev/null 2>&1'
policy() {
	engine_api GET "/containers/$1/json" | grep -q "\"RestartPolicy\":{\"Name\":\"$2\""
}
restarted_worker() {
	fact_is "$ns.worker.0.$deploy" restarts 1 && fact_is "$ns.worker.0.$deploy" state ready
}
kill_process() {
	engine_api GET "/containers/$1/json" | sed -n 's/.*"Pid":\([0-9]*\).*/\1/p'
}
kill -9 "$(kill_process "$ns.worker.0.$deploy")"
ok 'one that dies after it was ready is started again' within 15 restarted_worker

# A manually started container of the same image is not an instance.
copy=$(engine_api POST "/commit?container=$ns.worker.0.$deploy&repo=plt-copy&tag=$tag" -H 'Content-Type: application/json' -d '{}' |
	sed -n 's/.*"Id": *"\(sha256:\)*\([0-9a-f]*\)".*/\2/p')
at_end "engine_image_rm $copy"
byhand=plt-byhand-$tag
engine_api POST "/containers/create?name=$byhand" -H 'Content-Type: application/json' \
	-d '{"Image":"'"$copy"'","HostConfig":{"NetworkMode":"none"'"$(engine_ulimits)"'}}' >"$work/out"
at_end "engine_api DELETE '/containers/$byhand?force=1' >/dev/null 2>&1"
engine_api POST "/containers/$byhand/start" >"$work/out"
like "$(engine_api GET "/containers/$byhand/json")" "\"ployz.instance\":\"$ns.worker.0.$deploy\"" 'a copy of its image carries its labels'
ask list "{\"namespace\":\"$ns\"}"
is "$(printf '%s' "$out" | grep -o "\"id\":\"$ns.worker.0.$deploy\"" | grep -c .)" 1 'run by hand it is not listed'
engine_api POST "/containers/$byhand/kill?signal=KILL" >"$work/out"
sleep 1
fact_is "$ns.worker.0.$deploy" state ready
is $? 0 'its end is not that of ours'

# Presumed abort: a holder crashes during a stop-first update, and another holder takes over.
old=$ns.port.0.$deploy
port_order() {
	order port 0 '"ports":{"http":{"port":8080}},"command":["/bin/testsvc","--port","8080"],"publish":[{"port":"http","host_port":'"$second_port"'}],"stop_grace":"1s"'
}
ask start "$(port_order)"
ok 'an instance with a host port' within 30 fact_is "$old" state ready
commit "port=$old"
close_deploy "$deploy" "port=$old"
open_deploy d4 4 d3 "port=$old"
ask lock "$(lock)"
renewed
ask drain "$(ref "$old")"
ask stop "$(ref "$old")"
ok 'is stopped for its successor' within 30 fact_is "$old" state stopped
ask start "$(port_order)"
new=$ns.port.0.$deploy
ok 'which gets ready' within 30 fact_is "$new" state ready
ask probe "{$(fields),\"instances\":[\"$new\"]}"
like "$out" '"state":"ready".*"sequence":[1-9]' 'and says so when it is asked before the commit'
end_pid "$renew_pid"
kill -9 "$agentd_pid"
within 30 gone "$agentd_pid"
open_deploy d5 5 d3 "port=$old"
agentd_start
await_adoption
ask fence "{$(fields)}"
like "$out" '"epoch":5' 'the next holder fences'
ok 'the committed instance runs again' within 20 fact_is "$old" state ready
ok 'the candidate goes' within 20 fact_is "$new" state gone
is "$(curl -s --max-time 5 -o /dev/null -w '%{http_code}' "http://127.0.0.1:$second_port/")" 200 'and its port answers'
ask lock "$(lock)"
renewed
ask remove "$(ref "$old")"
like "$out" 'REFUSED.*is committed' 'what the head names is not removed'

# A pre_deploy command is known by its address while it runs.
ask run "$(pre slow '["/bin/sh","-c","sleep 2"]' 10s)"
address_of_run() {
	printf '%s' "$(fact "$ns.$1.-1.$deploy" address)" | grep -q "^$subnet\."
}
ok 'a pre_deploy command is in the facts while it runs' within 30 address_of_run slow
run_gone() {
	! fact_lines | grep -q -- '--1-'
}
ok 'and not afterwards' within 30 run_gone

# A pre_deploy command does not outlive its deploy: it is stopped when the lock ends or when it is removed.
sleeps() {
	pre "$1" '["/bin/sh","-c","sleep 600"]' 20m
}
run_is_there() {
	ask list "{\"namespace\":\"$ns\"}"
	printf '%s' "$out" | grep -q "\"id\":\"$ns.$1.-1.$deploy\""
}
ask run "$(sleeps removed)"
ok 'a pre_deploy command is listed while it runs' within 30 run_is_there removed
ask remove "$(ref "$ns.removed.-1.$deploy")"
ok 'removed, it ends' within 30 none_left
like "$(ask run "$(sleeps removed)" && echo "$out")" 'REFUSED.*its deploy has removed it' 'and does not run again'
ask run "$(sleeps early)"
# agentd lists a command before the engine has created its container.
has_container() {
	[ -n "$(fact "$ns.$1.-1.$deploy" container)" ]
}
ok 'its fact names its container' within 30 has_container early
end_pid "$renew_pid"
kill -9 "$agentd_pid"
within 30 gone "$agentd_pid"
agentd_start
await_adoption
ok 'a new agentd lists it, too' within 30 run_is_there early
ask unlock "{$(fields)}"
ok 'it ends with the lock of its deploy' within 30 none_left
ask lock "$(lock)"
renewed

# The engine restarts while its containers keep running. No fact may change to a failure.
relay_start() {
	start "$work/relay.log" perl tests/lib/relay.pl "$work/engine.sock" "${DOCKER_HOST#unix://}"
	relay_pid=$started
	within 30 engine_answers "unix://$work/engine.sock"
}
end_pid "$agentd_pid"
relay_start
agentd_start --engine "unix://$work/engine.sock"
await_adoption
last=$(sequence)
kill -9 "$relay_pid"
ok 'an engine that is away is told in the status' within 30 status_says '"reachable":false'
ask list '{}'
like "$out" '"engine":false.*"engine_error":' 'and in the list'
ask start "$(order web 5)"
like "$out" 'ENGINE' 'and nothing is started meanwhile'
ask remove "$(ref "$id")"
like "$out" 'ENGINE' 'nor removed'
is "$(sequence)" "$last" 'but no fact has changed'
engine_api POST "/containers/$id/kill?signal=KILL" >"$work/out"
relay_start
# Podman has no restart policy that agentd could use, so agentd restarts exited containers itself. So it does with Docker
# after an outage, because a dockerd that starts after a crash stops the containers in the same way.
case $DOCKER_HOST in
*podman*) killed='failed ready' ;;
*) killed=ready ;;
esac
again() {
	case " $killed " in
	*" $(fact "$id" state) "*) ;;
	*) return 1 ;;
	esac
	status_says '"reachable":true' && [ "$(sequence)" -gt "$last" ] && fact "$id" ended | grep -q 137
}
ok 'it is back: what it did meanwhile is seen' within 15 again
if [ "$killed" = ready ]; then
	engine_api POST "/containers/$id/kill?signal=KILL" >"$work/out"
	ok 'without an outage, a container that is killed from outside stays stopped' within 15 fact_is "$id" state failed
fi
engine_api POST "/containers/$id/start" >"$work/out"
ok 'and what it does from then on' within 15 fact_is "$id" state ready
is "$(grep -c 'cannot reach the container engine' "$work/agentd.log")" 1 'that it was away was logged once'
# An engine that accepts a request and never answers is treated as unreachable.
kill -STOP "$relay_pid"
ask list '{}'
like "$out" '"instances"|"engine":false' 'a hanging engine does not hang agentd'
kill -CONT "$relay_pid"
within 120 status_says '"reachable":true' || bail 'agentd does not reach the engine'

# agentd is signalled while the engine creates a container. It waits for the result, because the container would
# otherwise be untracked.
waits_for_the_engine() {
	[ "$(grep -c 'waiting for the container engine to finish creating' "$work/agentd.log")" -eq "$1" ]
}
# When the engine is back, agentd checks its network before it creates anything. An instance that runs shows that it has.
ask start "$(order late 3)"
within 30 fact_is "$ns.late.3.$deploy" state ready
kill -STOP "$relay_pid"
ask start "$(order late 0)"
exits 0 'an instance is to be made by an engine that takes its time'
kill "$agentd_pid"
ok 'agentd, told to end, waits for that' within 30 waits_for_the_engine 1
ask start "$(order late 1)"
like "$out" 'UNREACHABLE.*is stopping' 'and begins nothing any more'
kill -CONT "$relay_pid"
ok 'then it ends' within 30 gone "$agentd_pid"
made=$(engine_api GET "/containers/$ns.late.0.$deploy/json" | grep -o '^{"Id":"[^"]*"\|"Status":"[^"]*"')
like "$made" '"created"' 'the engine has made it, and it was not started'
: >"$work/agentd.log"
agentd_start --engine "unix://$work/engine.sock"
await_adoption
ask start "$(order late 0)"
ok 'ordered of the next one, it starts that one' within 30 fact_is "$ns.late.0.$deploy" state ready
like "$(engine_api GET "/containers/$ns.late.0.$deploy/json")" "$(printf '%s\n' "$made" | head -n 1)" 'not another'
kill -STOP "$relay_pid"
ask start "$(order late 2)"
kill "$agentd_pid"
within 30 waits_for_the_engine 1
kill "$agentd_pid"
ok 'told twice it ends at once' within 5 gone "$agentd_pid"
kill -CONT "$relay_pid"
agentd_start --engine "unix://$work/engine.sock"
await_adoption

# The store is down: facts are queued, which is logged once.
commit
ask drain "$(ref "$id")"
like "$out" '^\{"ok"' 'an instance is drained'
kill -9 "$store_pid"
within 30 gone "$store_pid"
ask remove "$(ref "$id")"
like "$out" '^\{"ok"' 'and removed without the store'
within 30 grep -q 'cannot append the facts' "$work/agentd.log"
sleep 2 # two more attempts, which must not be logged
store_start
ok 'facts are written when the store is back' within 30 fact_is "$id" state gone
is "$(grep -c 'cannot append the facts' "$work/agentd.log")" 1 'that it was away was logged once'
ask unlock "{$(fields)}"
is "$out" '{"ok":{}}' 'the lock is given back'
[ -z "${SHOW-}" ] || sed 's/^/# /' "$work/agentd.log"
done_testing
