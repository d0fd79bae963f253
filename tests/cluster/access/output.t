#!/bin/sh
# test: long, 254 s; needs: clients
# Containers print a secret in every way in which they can fail. The operators of their namespace see it, and it is
# nowhere else: not in the store, in a verb or on the page of another key, on the bus, or in an alert.
# shellcheck disable=SC2016,SC2154 # the containers expand $PW; the libraries set the variables
. tests/cluster/access/access.sh

CANARY=canary-7f3a91
WEBHOOK=192.0.2.1:8099

service() { # service NAME MACHINE SCRIPT ['KEYS']: prints a member of a YAML map.
	echo "$1: {image: '$image', placement: {machines: [$2]}, stop_grace: 0s, env: {PW: {secret: pw}}, command: [sh, -c, '$3']${4:+, $4}},"
}
probe() { # probe WAY 'KEYS': a probe that fails while /tmp/ill exists.
	echo "ready: {exec: [sh, -c, 'echo $1=\$PW; [ ! -e /tmp/ill ]'], interval: 200ms, $2}"
}
deploy_shop() { # deploy_shop ['SERVICE']: deploys the lasting services, and that one.
	echo "{namespace: shop, services: {$lasting ${1-}}}" >"$work/shop.yaml"
	key ada deploy -f "$work/shop.yaml"
}
shows() { # shows WAY VERB…: ada sees that output.
	way=$1
	shift
	key ada "$@" >"$work/output" 2>&1
	grep -q "$way=$CANARY" "$work/output"
}
sees() {
	within 60 shows "$@" || wrong "$*: $(cat "$work/output")"
}
failed_deploys() {
	ctl deploy ls shop --json | sed -n 's/^{"deploy":"\([a-z0-9]*\)".*"phase":"failed".*/\1/p'
}

# read_page OPERATOR: writes what the page receives for namespace shop to $work/output.
read_page() {
	start "$work/ui" ployzctl --context "$work/$1.conf" ui
	ui_pid=$started
	within 30 grep -q token= "$work/ui" || bail "no page: $(cat "$work/ui")"
	origin=$(sed -n 's,/#token=.*,,p' "$work/ui") bearer="Authorization: Bearer $(sed -n 's/.*#token=//p' "$work/ui")"
	start "$work/output" curl -sN -H "$bearer" "$origin/stream"
	within 30 grep -q hello "$work/output" || bail "no events: $(cat "$work/output")"
	page=$(sed -n 's/.*"page":"\([^"]*\)".*/\1/p' "$work/output")
	curl -s -H "$bearer" "$origin/watch?page=$page&topic=status&topic=deploys/shop&topic=logs/shop&topic=history/shop" >/dev/null
	for part in 'its last line' '"problems"'; do
		within 30 grep -q "$part" "$work/output" || wrong "the page lacks $part"
	done
	end_pid "$started"
	end_pid "$ui_pid"
}

ip address add "${WEBHOOK%:*}/32" dev lo
start "$work/listener" tests/lib/listener $WEBHOOK "$work/alerts"
access_start 2
set_secret shop/pw $CANARY
add_key ada --namespaces shop
add_key preview --namespaces 'pr-*' --branch-from shop
add_key reader --read-only --namespaces blog
add_key ops --cluster --namespaces blog
should ctl alert add team --webhook "http://$WEBHOOK/team"
for subject in "ployz.v1.progress.$(id_of m1).*" "_INBOX.operator.$(id_of m1).>"; do
	start_listener "$work/overheard-${subject%%.*}" nsenter -t "$(boot_pid m1)" -n env BUS_SIGN="$work/preview.conf" \
		bus "$(sed -n 's/^bus = //p' "$work/preview.conf")" operator: listen "$subject" 1000000 900
done
lasting=$(
	service exits m2 'until [ -e /tmp/ill ]; do sleep 0.2; done; echo exit=$PW; exit 1' 'restart: "no"'
	service unready m1 'sleep 900' "$(probe check 'check_interval: 500ms, check_retries: 1')"
	service hangs m2 'sleep 900' "$(probe hung 'check_interval: 500ms, check_retries: 1, restart_after: 10s')"
	service job m1 'echo job=$PW; exit 1' 'schedule: {cron: "0 0 29 2 *"}'
)
should deploy_shop
should key ada schedule add command --cron '0 0 29 2 *' -- exec shop/unready -- sh -c 'echo command=$PW; exit 1'
prepared 'the namespace'

for machine in m1 m2; do
	fails "its last output: start=$CANARY" deploy_shop "$(service new $machine 'echo start=$PW; exit 1')"
	fails "its last line: hook=$CANARY" deploy_shop "$(service new $machine 'sleep 900' \
		"pre_deploy: {command: [sh, -c, 'echo first=\$PW; echo hook=\$PW; exit 1']}")"
	prints "first=$CANARY"
done
fails "exit code 1: probe=$CANARY" deploy_shop "$(service new m2 ': >/tmp/ill; sleep 900' "$(probe probe 'retries: 2')")"
fails "its last output: .*loop=$CANARY" deploy_shop "$(service new m1 'echo loop=$PW; exit 1' \
	'ready: {exec: ["false"], interval: 1s, retries: 6, restart: true}')"
prints 'has exited; its last output:$'
first=$(failed_deploys | head -n 1)
for way in start hook probe loop; do
	sees $way deploy ls --json
done
sees '[a-z]*' deploy show "$first"
sees start events
sees start events --json
sees loop describe shop
case_result 'an operator of the namespace sees why each deploy has failed'

for name in exits unready hangs; do
	key ada exec shop/$name -- sh -c ': >/tmp/ill' >"$work/output" 2>&1
done
fails . key ada schedule run shop/job
fails . key ada schedule run command
sees job schedule show shop/job
sees command schedule show command
for way in exit check hung; do
	sees $way ps shop --json
done
sees check ps shop
sees check doctor
sees check doctor --json
read_page ada
prints "hook=$CANARY"
case_result 'and why instances, jobs and scheduled commands have, also on the page'

{
	printf '%s\n' ps 'ps shop' 'ps --all' status 'status -v' doctor describe 'describe shop' events 'deploy ls' 'ns ls' \
		'ns show shop' 'ns history shop' 'logs shop' 'logs shop/job' 'route ls' 'schedule ls' 'schedule show shop/job' \
		'schedule show command' 'alert ls' 'machine inspect m1' 'machine inspect m2' 'lease show shop' 'heal --dry-run' \
		'trace shop/unready' 'dns query unready.shop.ployz.internal' risk metrics "plan -f $work/shop.yaml" \
		"deploy attach $first" "logs --deploy $first"
	failed_deploys | sed 's/^/deploy show /'
} >"$work/verbs"
for name in preview reader ops; do
	while read -r verb; do
		for format in '' --json; do
			# shellcheck disable=SC2086 # lists of words
			key $name $format $verb 2>&1 </dev/null | sed "s,^,$verb $format: ,"
		done
	done <"$work/verbs" >"$work/output"
	prints 'its last line: \(shown only to the operators of namespace shop\)'
	lacks $CANARY
	read_page $name
	lacks $CANARY
	case_result "refused: reading the output of another namespace with key $name (scope)"
done

cat "$work"/overheard-* >"$work/output"
prints '"kind":"slot"'
lacks $CANARY
case_result "refused: overhearing the output of another operator's deploy (sealed progress)"

within 180 grep -q 'shown by `ployzctl doctor`' "$work/alerts" || wrong "no such alert: $(cat "$work/alerts")"
cp "$work/alerts" "$work/output"
lacks $CANARY
case_result 'refused: receiving the output of a container at a webhook (references)'

find "$lab"/m?/state/store "$lab"/m?/state/bus "$lab"/m?/log -type f -exec cat {} + >"$work/output" 2>/dev/null
prints 'its last output: \[output:shop/'
lacks $CANARY
case_result 'refused: finding the output of a container in the store or its mirrors (references)'

fault kill m2 >"$work/output"
should key ada deploy ls --json
prints 'kept on machine .*, which does not answer'
within 30 fault start m2
sees probe deploy ls --json
case_result 'the output outlasts a reboot of its machine'

within 90 ctl ns rm shop --yes || wrong "$(ctl ns rm shop --yes 2>&1)"
should key ada deploy ls --json
prints 'no longer kept'
lacks $CANARY
case_result 'refused: reading the output of a removed namespace with its name (deletion)'
done_testing
