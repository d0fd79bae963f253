#!/bin/sh
# test: long, 79 s; needs: clients
# Images without a registry keep a second copy through deploys, a drain, a prune, and the loss and removal of machines.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

services='plain never job idle'

engine_of() { # engine_of MACHINE METHOD PATH
	curl -sf -o /dev/null --max-time 30 --unix-socket "$lab/$1/run/docker.sock" -X "$2" "http://engine$3"
}

are_on() { # are_on MACHINE…: each has every image under its name.
	for machine; do
		for service in $services; do
			engine_of "$machine" GET "/images/$service:1/json" || wrong "$machine lacks $service:1"
		done
	done
}

deploy_with() { # deploy_with KEYS: deploys the services, each with these keys.
	keys="command: [/bin/testsvc], stop_grace: 1s$1"
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	services:
	  plain: {image: "plain:1", $keys}
	  never: {image: "never:1", pull: never, $keys}
	  job: {image: "job:1", schedule: '0 0 29 2 *', $keys}
	  idle: {image: "idle:1", $keys}
	END
	succeeds deploy -f "$work/shop.yaml"
}

count_notes() {
	ctl --json doctor 2>&1 | grep -c '"kind":"image-single-copy".*"note":true'
}

is_healed() {
	ctl heal --unreachable-for 0s >"$work/out" 2>&1 </dev/null && grep -q '3 slots moved' "$work/out"
}

lab_start 4
for service in $services; do
	DOCKER_HOST=unix://$lab/m2/run/docker.sock engine_image "$service:1" || bail 'm2 takes no image'
done
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"

succeeds machine drain m1
succeeds machine drain m4
deploy_with ', placement: {machines: [m2]}'
said 'machine m3 has a spare copy of the image of service plain'
deploy_with ''
succeeds scale shop/idle=0
succeeds image prune --keep 1 --yes
are_on m3
case_result 'a deploy makes the spares, and a prune keeps them' "$work/out"

delete_spare() {
	DOCKER_HOST=unix://$lab/m3/run/docker.sock engine_image_rm "$1:1"
}
delete_spare idle || wrong 'cannot delete a spare'
succeeds heal --dry-run
is "$(count_notes)" 1 'doctor notes a missing spare'
succeeds --json heal
said '"copied":\["shop/idle"\]'
are_on m3
case_result 'heal makes it' "$work/out"
is "$(count_notes) $(ctl heal 2>&1)" '0 nothing to heal' 'and then nothing is missing'

succeeds machine activate m4
succeeds machine drain m3
are_on m4
case_result 'the drain of a machine that only has spares replaces them' "$work/out"

succeeds machine activate m3
for service in $services; do
	delete_spare "$service" || wrong 'cannot delete a spare'
done
succeeds machine drain m4 --no-move
succeeds machine rm m4 --yes
are_on m3
case_result 'so does its removal' "$work/out"

succeeds machine activate m1
fault kill m2 >"$work/out"
within 90 is_healed || wrong 'the slots do not move'
are_on m1 m3
case_result 'heal starts the services from the spares, and makes new ones' "$work/out"
ctl scale shop/idle=1 >"$work/out" 2>&1
is "$(head_has shop | grep -c '^shop\.idle\.')" 1 'the service without replicas can start' || diag "$(cat "$work/out")"
done_testing
