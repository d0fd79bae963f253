#!/bin/sh
# test: long, 110 s; needs: clients
# The scheduled `heal` of a protected cluster with real engines: what it leaves, services that do not start, an operator's
# command meanwhile, and announced shutdowns.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# manifest NAMESPACE MACHINES: `crash` and `hang` work only while $work/gate has the program.
manifest() {
	common="image: $image, pull: never, stop_grace: 1s, placement: {machines: [$2]}"
	server="$common, ports: {http: {port: 8080}}"
	gated="$server, movable: true, mounts: [{bind: $work/gate, target: /gate, readonly: true}]"
	cat <<-END
	namespace: $1
	services:
	  web: {$server, command: [/bin/testsvc], routes: [{http: {port: http, hosts: [$1.test]}}]}
	END
	[ "$1" = site ] || cat <<-END
	  bound: {$server, command: [/bin/testsvc], publish: [{port: http, host_port: 3000}]}
	  seed: {$common, command: [/bin/testsvc, --exit, "0"], may_finish: true}
	  crash: {$gated, command: [/gate/testsvc]}
	  hang: {$gated, command: [/bin/testsvc], ready: {exec: [/gate/testsvc, --exit, "0"], start_period: 10m}}
	END
}

deploy_on() { # deploy_on NAMESPACE MACHINE: deploys it there, and then permits all machines.
	for permitted in "$2" 'm1, m2, m3'; do
		manifest "$1" "$permitted" >"$work/$1.yaml"
		ctl deploy -f "$work/$1.yaml" >"$work/out" 2>&1 </dev/null || bail "$(cat "$work/out")"
	done
}

has_on() { # has_on NAMESPACE MACHINE SERVICES
	[ "$(head_has "$1" | grep " $(id_of "$2") " | cut -d . -f 2 | sort | xargs)" = "$3" ]
}

last_run() { # last_run FIELD
	ctl --json schedule show protect-heal | jq -r ".runs[-1].$1"
}

has_succeeded() {
	[ "$(last_run exit_code)" = 0 ]
}

has_failed() { # a later run has nothing to heal, and succeeds
	ctl --json schedule show protect-heal | jq -e 'any(.runs[]; .exit_code == 1)' >/dev/null
}

holds_lease() {
	ctl --json lease ls | jq -es 'any(.. | objects; .verb == "heal" and .state == "held")' >/dev/null
}

has_finished() {
	ctl ps shop | grep -q 'seed.*finished'
}

announce() { # announce MACHINE
	inside "$1" kill -USR1 "$(cat "$lab/$1/run/meshd.pid")"
}

mkdir "$work/gate"
cp "$BUILD/tool/testsvc" "$work/gate/"
machines_start 3
succeeds ns policy shop "host_paths=$work/gate" ports=3000
deploy_on shop m3
within 30 has_finished || wrong 'the seed does not finish'
ok 'a shutdown does not wait in an unprotected cluster' timeout 20 ployzctl --dir "$lab/m3" heal --await-schedule
succeeds protect --yes
said 'cut off then runs twice; `update: stop-first`.*shop/bound: .*host port 3000/tcp.*`movable: true`'
case_result 'protect names what can run twice, and what it does not heal' "$work/out"

rm "$work/gate/testsvc"
turn_off m3
within 90 has_on shop m3 'bound crash hang seed' || wrong "the slots are: $(head_has shop)"
case_result 'a replica is healed beside services that fail or never become ready'

within 60 holds_lease || wrong 'the other services are not tried again'
succeeds heal --dry-run --unreachable-for 0s
said 'seed/0 stays on m3: it has finished'
step=$(tr -s '\n ' ' ' <"$work/out" | sed -n 's/.*run `ployzctl \(migrate shop\/bound[^`]*\)`.*/\1/p')
# shellcheck disable=SC2086 # the words of the command
commits $step
has_on shop m3 'crash hang seed' || wrong "the slots are: $(head_has shop)"
case_result 'the printed command moves the bound service, although a heal was running' "$work/out"

cp "$BUILD/tool/testsvc" "$work/gate/"
within 120 has_on shop m3 seed || wrong "the slots are: $(head_has shop)"
within 60 has_succeeded || wrong "$(ctl schedule show protect-heal)"
case_result 'the heal continues, and the finished service stays without a failure'

turn_on m3
within 120 is_healthy || wrong 'the cluster does not recover'
succeeds ns rm shop --yes

for permitted in m3 'm2, m3'; do
	cat >"$work/chain.yaml" <<-END
	namespace: shop
	services:
	  cache: {image: $image, pull: never, stop_grace: 1s, command: [/bin/testsvc], placement: {machines: [$permitted]}}
	  user: {image: $image, pull: never, stop_grace: 1s, command: [/gate/testsvc], placement: {machines: [m1]},
	    depends_on: [cache], mounts: [{bind: $work/gate, target: /gate, readonly: true}]}
	END
	succeeds deploy -f "$work/chain.yaml"
done
! has_failed || wrong 'an earlier run has failed'
rm "$work/gate/testsvc"
turn_off m3
within 90 has_on shop m2 cache || wrong "the slots are: $(head_has shop)"
within 60 has_failed || wrong "$(ctl schedule show protect-heal)"
case_result 'a heal fails if a dependent service cannot restart'

turn_on m3
commits ns rm shop --yes
within 120 all_answer || wrong 'the machine does not return'
deploy_on site m2
announce m2
announce m3
timeout 60 ployzctl --dir "$lab/m2" heal --await-schedule >"$work/out" 2>&1 || wrong 'the wait does not end'
within 30 has_on site m1 web || wrong "the slots are: $(head_has site)"
case_result 'a replica leaves two machines that announce a shutdown' "$work/out"
done_testing
