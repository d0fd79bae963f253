#!/bin/sh
# test: long, 24 s; needs: clients
# Tests how failed containers are reported: the output of failed deploys, and restarts and reasons in `ps`.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

cluster_with_images
within 30 ctl ps

# deploy_script NAMESPACE SERVICE SCRIPT [KEYS]: deploys and sets $id.
deploy_script() {
	cat >"$work/app.yaml" <<-END
	namespace: $1
	services:
	  $2: {image: "$image:v1", command: [/bin/sh, -c, "$3"], stop_grace: 1s${4:+, $4}}
	END
	run ctl deploy -f "$work/app.yaml"
	id=$(printf '%s\n' "$out" "$err" | sed -n 's/^deploy \([a-z2-7]*\)$/\1/p')
}
NEVER='ready: {exec: [/bin/false], interval: 300ms, retries: 3}'

numbered() { # numbered NAME FIRST LAST
	seq "$2" "$3" | sed "s,^,$1 | ,"
}

# --- the output of failed deploys
deploy_script shop crash 'busybox seq 300; exit 3' "$NEVER"
crashed=$id
exits 6 'a first deploy that crashes'
like "$err" "ployzctl logs --deploy $crashed" 'names the command for its output'
like "$(ctl deploy show "$crashed")" "ployzctl logs --deploy $crashed" 'so does its record'
is "$(containers shop)" '' 'its container is removed'
for arguments in crash shop/crash shop "--deploy $crashed" "--deploy $crashed crash" '-f crash'; do
	# shellcheck disable=SC2086 # several arguments
	run ctl logs $arguments
	is "$code $out" "0 $(numbered crash/0 1 300)" "logs $arguments: all lines"
done
is "$(ctl logs --tail 2 --deploy "$crashed")" "$(numbered crash/0 299 300)" 'or fewer'

ctl operator add eve --namespaces evil --file "$work/eve.conf" >"$work/out" 2>&1
run ployzctl --context "$work/eve.conf" logs --deploy "$crashed"
is "$code $out" '1 ' 'an operator of another namespace gets no line'
like "$err" 'eve has no scope for namespace shop' 'and the reason'
unlike "$err" 'wrote nothing' 'and no other'

deploy_script shop web 'echo old; until [ -e /tmp/grow ]; do sleep 0.1; done; busybox rm /tmp/grow; exec busybox tail /dev/zero' \
	'resources: {memory: 32M}'
exits 0 'a deploy that succeeds'
run ctl logs --deploy "$id"
exits 1 'has no kept output'
deploy_script shop web 'echo new >&2; exec sleep 600' "replicas: 2, $NEVER"
exits 6 'an update that never gets ready'
like "$(ctl --json logs --deploy "$id")" '"message":"new","stream":"stderr"' 'has its output'
is "$(ctl logs web)" 'web/0 | old' 'the service shows that of its running instance'

deploy_script early job 'sleep 600' 'pre_deploy: {command: [/bin/sh, -c, "busybox seq 30000; exit 1"]}'
exits 6 'a pre_deploy command that fails'
is "$(ctl logs --tail 1000 --deploy "$id")" "$(numbered job/pre_deploy 29001 30000)" 'has its last lines'

agentd=$(pid_of agentd)
kill -KILL "$agentd"
within 30 restarted agentd "$agentd" && within 30 ctl ps
is "$(ctl logs crash 2>"$work/out")" "$(numbered crash/0 1 300)" 'the lines outlast later deploys and a restart of agentd'

ctl ns rm early --yes >"$work/out" 2>&1
run ctl logs early
is "$code $out" '1 ' '`ns rm` deletes them, also if no deploy has committed'

# --- ps
shows() {
	ctl ps shop | grep -E "$1"
}
web=$(containers shop)
pid_of_web() {
	engine_api GET "/containers/$web/json" | sed -n 's/.*"Pid":\([0-9]*\).*/\1/p'
}
ok 'ps has RESTARTS and REASON' shows ' STATE +RESTARTS .* REASON$'
kill -KILL "$(pid_of_web)"
ok 'a restart is counted and explained' within 30 shows ' ready +1 .* restarted after .* ended with exit code 137$' ||
	diag "$(ctl ps 2>&1)"
if engine_api GET /info | grep -q '"MemoryLimit":true'; then
	: >"/proc/$(pid_of_web)/root/tmp/grow"
	ok 'a lack of memory is named' within 30 shows ' ready +2 .* memory limit \(OOM\)' || diag "$(ctl ps 2>&1)"
else
	skip 'a lack of memory is named' 'the engine cannot limit memory here'
fi
engine_api DELETE "/containers/$web?force=1" >"$work/out"
ok 'a removed container stays listed' within 30 shows ' gone .* its container (was removed|does not exist|no longer exists)'
run ctl ps
exits 1 'and ps says no'
deploy_script shop web 'exit 1' "$NEVER"
run ctl ps shop
exits 1 'also after a failed deploy has dropped its fact'
like "$out" ' web +0 .* gone ' 'it is still listed'
done_testing
