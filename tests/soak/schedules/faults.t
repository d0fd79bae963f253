#!/bin/sh
# test: soak, 700 s
# The last part of `make check-unattended`: schedules on three machines with real engines, while daemons and machines
# fail and the clock of one timerd is wrong. Then the machine on which everything was set up is switched off.
#
# The last line has the number of due times, of those whose command has run, of those that ran twice, and of those that
# neither ran nor were reported; then the seconds from the power failure to the alert, and to the return of the replicas.
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

need_machines
apart tests/soak/schedules/faults.t
. tests/lib/lab.sh

DUE_MIN=200
SCHEDULES='a b c d e'
ALERT_MAX_S=60
HEAL_MAX_S=75

# The lab runs a copy of the programs, in which timerd takes the offset of its clock from the machine's file `clock`.
programs_copy() {
	library=$(find /usr/lib -name libfaketimeMT.so.1 | head -n 1)
	[ -n "$library" ] || bail 'libfaketime is not installed: tests/setup/packages check'
	must "${CC:-cc}" -D_GNU_SOURCE -shared -fPIC -O2 -o "$work/before-faketime.so" tests/lib/before-faketime.c
	cp -r "$BUILD/bin" "$work/bin"
	cat >"$work/bin/timerd" <<-END
	#!/bin/sh
	for word; do
		case \$word in */state/timerd) clock=\${word%/state/timerd}/clock ;; esac
	done
	[ -e "\$clock" ] || echo +0 >"\$clock"
	export LD_PRELOAD=$work/before-faketime.so:$library FAKETIME_TIMESTAMP_FILE="\$clock"
	export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_NO_CACHE=1 NO_FAKE_STAT=1
	exec "$BUILD/bin/timerd" "\$@"
	END
	lab_program=$work/bin/ployzctl
}
set_clock() { # set_clock MACHINE OFFSET
	echo "$2" >"$lab/$1/clock.new"
	mv "$lab/$1/clock.new" "$lab/$1/clock"
}

# The store keeps only the last runs, so they are collected after each fault.
collect() {
	for member in $members; do
		on "$member" --json schedule ls >"$work/listed" 2>/dev/null && cat "$work/listed" >>"$work/records" && return
	done
	return 1
}
# Whether each schedule has succeeded since that time.
all_succeeded() { # all_succeeded SECONDS
	collect && jq -se --argjson since "$1" 'all(any(.runs[]; .outcome == "succeeded" and .due_s >= $since))' "$work/listed"
}
recovers() { # recovers WHAT
	ok "every schedule runs again after $1" within 150 all_succeeded "$(date +%s)"
}
# Prints a machine on which a run is running.
runner() {
	collect && runner_id=$(jq -r '.runs[] | select(.outcome == "running") | .machine' "$work/listed" | head -n 1) &&
		basename "$(grep -lx "$runner_id" "$lab"/m?/etc/credentials/machine | sed 's,/etc/.*,,')" | grep .
}
leader() {
	on m1 quorum show | awk '/leader|leads/ && $1 ~ /^m[0-9]$/ { print $1; exit }' | grep .
}
pick() { # pick FUNCTION: sets $victim.
	within 60 "$1" >"$work/victim" || bail "there is no $1"
	victim=$("$1") || pick "$1"
}
kill_daemon() { # kill_daemon MACHINE NAME
	inside "$1" kill -KILL "$(cat "$lab/$1/run/$2.pid")"
}
# The outages last longer than two intervals, so that runs are due and missed during them.
outage() { # outage FAULT MACHINE
	must fault "$1" "$2"
	sleep 25
	collect
	must undo "$1" "$2"
	within 120 on "$2" ps shop >/dev/null || bail "$2 has not returned"
}

unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY
need_priority
programs_copy
machines_start
cat >"$work/shop.yaml" <<'END'
namespace: shop
services:
  log: {image: "ployz-hello:1", replicas: global, stop_grace: 100ms, mounts: [{volume: runs, target: /runs}]}
  web: {image: "ployz-hello:1", replicas: 3, stop_grace: 100ms, ports: {http: {port: 8080}}}
volumes: {runs: {mode: shared}}
END
must env PLOYZ_DIR="$lab" examples/image
must within 90 on m1 status
must on m1 image push ployz-hello:1
must on m1 deploy -f "$work/shop.yaml"

# --- due runs under faults. Each command leaves its own evidence, and lasts long enough to be interrupted.

for name in $SCHEDULES; do
	must on m1 schedule add "$name" --every 10s -- exec shop/log -- sh -c "busybox date +%s >>/runs/$name; sleep 3"
done
must on m1 schedule add scale --every 10s -- scale shop/web=3
first=$(($(date +%s) / 10 * 10 + 10))
recovers 'its start'

for _ in 1 2; do
	pick runner
	kill_daemon "$victim" timerd
	recovers "timerd is killed during a run"
done
for member in $members; do
	kill_daemon "$member" leased
done
recovers 'every leased is killed'
pick leader
kill_daemon "$victim" store
recovers "the store's leader is killed"

set_clock m2 +1d
pick leader
outage cut "$victim"
recovers "the leader's machine is cut off, with a clock a day ahead"
ok 'the wrong clock is reported' within 30 sh -c "ployzctl --dir '$lab/m1' --json status | grep schedules-clock"
set_clock m2 -2h
pick runner
outage kill "$victim"
recovers 'a machine loses power during a run, with a clock two hours behind'
set_clock m2 +0
pick runner
outage pause "$victim"
recovers 'a machine is frozen during a run'

while [ $((($(date +%s) - first) * $(echo "$SCHEDULES" | wc -w))) -lt $((DUE_MIN * 10)) ]; do
	within 150 all_succeeded "$(date +%s)" >/dev/null || bail 'the schedules have stopped'
done
last=$(($(date +%s) / 10 * 10))
within 150 all_succeeded "$last" >/dev/null || fail 'the last due time is recorded'
for name in $SCHEDULES scale; do
	must on m1 schedule pause "$name"
done
ok 'no problem remains' within 120 has_no_problems
collect
for slot in 0 1 2; do
	must on m1 exec "shop/log/$slot" -- sh -c 'cd /runs && for name in *; do [ ! -e $name ] || busybox sed "s/^/$name /" $name; done'
	cat "$work/must.out"
done >"$work/executions"
# shellcheck disable=SC2086 # a list of names
totals=$(tests/soak/schedules/tally "$work/records" "$work/executions" "$first" "$last" $SCHEDULES)
like "$totals" 'twice=0 unreported=0$' 'no run happens twice, and each has run or is reported'

# --- the machine on which everything was set up is switched off

# The scheduled `scale` may have moved every replica away from m1 during an outage.
must on m1 rebalance shop
on m1 --json ps shop | jq -r 'select(.service == "web" and .committed) | .machine' | grep -qx "$(id_of m1)" ||
	bail 'm1 has no replica that heal could replace'

host=$(address m1 | sed 's/[0-9]*$/254/'):8099
start "$work/listener.log" tests/lib/listener "$host" "$work/requests"
within 30 listens "$host" || bail "no listener: $(cat "$work/listener.log")"
must on m1 alert add ops --webhook "http://$host/ops/t0ken"
must on m1 schedule add heal --every 10s -- heal --unreachable-for 30s
must within 30 sh -c "ployzctl --dir '$lab/m1' schedule show heal | grep succeeded"

alerted() { # alerted KIND: prints when the first message with such a problem has arrived.
	grep ' POST /ops/' "$work/requests" | sed 's/"ended":.*//' | grep -F "\"kind\":\"$1\"" |
		awk -v off="$off" '$1 >= off { print $1; exit }' | grep .
}
is_healed() {
	[ "$(on m2 --json ps shop | jq -r 'select(.service == "web" and .state == "ready" and .committed) | .machine' |
		grep -cvx "$(id_of m1)")" -eq 3 ]
}
seconds_to() { # seconds_to CENTISECONDS
	echo $((($1 - off + 99) / 100))
}

off=$(centiseconds)
must fault kill m1
ok 'the replicas return' within 180 is_healed
heal_s=$(seconds_to "$(centiseconds)")
ok 'the alert arrives' within 120 alerted machine-unreachable
alert_s=$(seconds_to "$(alerted machine-unreachable || centiseconds)")
ok "within $ALERT_MAX_S s" [ "$alert_s" -le $ALERT_MAX_S ]
ok "and the replicas within $HEAL_MAX_S s" [ "$heal_s" -le $HEAL_MAX_S ]

off=$(centiseconds)
must fault kill m2
ok 'with two of three machines off, an alert still arrives' within 180 alerted store-unreachable

machines_end
echo "unattended: $totals alert_s=$alert_s heal_s=$heal_s"
[ "$tap_failed" -eq 0 ]
