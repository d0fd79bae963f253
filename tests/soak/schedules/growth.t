#!/bin/sh
# test: soak, 600 s; needs: clients
# With small stream limits, RUNS runs on the fake engine neither fill the store nor push out a revision or the record of
# a deploy, and the daemons' memory stays within 5 % of what it is after the first third.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

RUNS=${RUNS:-3000}
daemons='meshd agentd placerd leased routed dnsd certd timerd'

admin() { # admin VERB STREAM JSON: sends a request to the store.
	credential=$cluster_dir/etc/credentials/admin.conf
	BUS_SIGN=$credential bus "nats://127.0.0.1:$store_port" "admin:$(sed -n 's/^password = //p' "$credential")" \
		request "\$JS.API.STREAM.$1.PLOYZ_$2" "$3"
}
limit() { # limit STREAM KIB
	must admin UPDATE "$1" "$(admin INFO "$1" '' | jq -c ".config | .max_bytes = $2 * 1024")"
	is "$(admin INFO "$1" '' | jq '.config.max_bytes / 1024')" "$2" "$1 has a limit of $2 KiB"
}
entries() {
	for stream in INTENT MANIFESTS SECRETS STATUS; do
		echo "$stream $(admin INFO $stream '' | jq .state.messages)"
	done
}
# The share of the libraries is left out, because it depends on what else runs.
own_kb() {
	for name in $daemons; do
		awk -v name="$name" '$1 == "Pss_Anon:" { print name, $2 }' "/proc/$(pid_of "$name")/smaps_rollup"
	done
}
deploys() {
	ctl --json deploy ls shop | jq -r .deploy
}
deploy_web() { # deploy_web NUMBER
	echo "{namespace: shop, services: {web: {image: 'web:$1', stop_grace: 0s, ready: {running: 1ms}}}}" >"$work/shop.yaml"
	deploy "$work/shop.yaml"
}
# runs COUNT: runs the three schedules side by side, COUNT times in all.
runs() {
	pids=
	for pair in scale:0 heal:0 broken:1; do
		for _ in $(seq $(($1 / 3))); do
			ctl schedule run "${pair%:*}" >"$work/$pair.out" 2>&1
			[ $? -eq "${pair#*:}" ] || cat "$work/$pair.out"
		done >>"$work/unexpected" &
		pids="$pids $!"
	done
	# shellcheck disable=SC2086 # a list of pids
	wait $pids
}

engine_start_fake || bail "$(cat "$work/engine.log")"
cluster_start
for number in 1 2 3; do
	deploy_web $number
done
must ctl schedule add scale --cron @yearly -- scale shop/web=1
must ctl schedule add heal --cron @yearly -- heal
must ctl schedule add broken --cron @yearly -- exec shop/web/7 -- true
limit INTENT 64
limit STATUS 256
deploys >"$work/deploys"

runs $((RUNS / 3 + 2))
entries >"$work/entries"
own_kb >"$work/early"
runs $((RUNS * 2 / 3))
own_kb >"$work/late"

is "$(head -n 5 "$work/unexpected")" '' 'every run ends as it should'
ok "there were $RUNS runs" sh -c "ployzctl --dir '$cluster_dir' --json schedule ls | jq -se 'map(.runs[-1].number) | add >= $RUNS - 3'"
is "$(entries)" "$(cat "$work/entries")" 'the store has as many entries as after the first third'
is "$(deploys)" "$(cat "$work/deploys")" 'the records of the deploys are all there'
ok 'and so is the first revision' ctl rollback shop --to 1 --yes
diag "$(paste "$work/early" "$work/late" | awk '{ printf "%-8s %5d kB, then %5d kB\n", $1, $2, $4 }')"
ok 'the daemons have grown by at most 5 %' sh -c "paste '$work/early' '$work/late' |
	awk '{ early += \$2; late += \$4 } END { print early, late; exit late > 1.05 * early }'"
done_testing
