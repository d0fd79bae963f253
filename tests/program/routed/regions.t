#!/bin/sh
# test: gate, 40 s
# A gateway prefers the instances of its region, with a real HAProxy. The instance of machine mN listens at 127.0.0.N.
. tests/lib/fixture.sh
. tests/lib/tap.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh

for needed in nats-server haproxy curl perl; do
	command -v "$needed" >/dev/null || skip_all "there is no $needed"
done
pool=4
port=$(free_port)
revision=0
options= # of the HTTP route, as JSON

settle() {
	is_applied shop || bail "$(applied shop; cat "$work/routed.log")"
}

label() { # label NUMBER REGION
	intent=$(bus "$bus_url" append "ployz.v1.intent.member.m$1" "{\"id\":\"m$1\",\"life_cycle\":\"active\",\"region\":\"$2\"}" any)
}

report() { # report NUMBER STATE: the state of the machine's instances of both deploys.
	seen=$(bus "$bus_url" append "ployz.v1.facts.m$1.shop" "$(printf '{"machine":"m%s","namespace":"shop","instances":[%s,%s]}' \
		"$1" "$(fact_json "a$1" shop "$2" "127.0.0.$1")" "$(fact_json "b$1" shop "$2" "127.0.0.$1")")" any)
}

commit_shop() { # commit_shop a|b NEAR
	revision=$((revision + 1))
	slots=$(for n in 2 3 4 5; do echo "{\"slot\":$n,\"instance\":\"$1$n\",\"machine\":\"m$n\"}"; done | paste -sd,)
	commit shop "$(head_json shop $revision "$(http_route shop.test /),$(tcp_route "$port")" "$slots" |
		sed "s/\"slots\"/\"near\":$2,&/; s/\"strip\":false/&$options/")"
	settle
}

serve() { # serve NUMBER
	backend "127.0.0.$1" || bail "no instance on m$1"
	echo "$started" >"$work/pid$1"
}

crash() { # crash NUMBER
	end_pid "$(cat "$work/pid$1")"
}

# Prints the machines that answer on the HTTP route and on the tcp route, and any failure. HAProxy 3.2 does not use idle
# servers strictly in turn, so this takes many requests.
used() {
	for at in "$gateway" "127.0.0.1:$port"; do
		curl -sS --fail-early --max-time 15 -H 'Host: shop.test' "http://$at/?[1-100]" 2>&1 | sed 's/^127.0.0.//' | sort -u | tr -d '\n'
		echo
	done | paste -sd ' '
}

uses() {
	[ "$(used)" = "$1 $1" ]
}

has_servers() {
	[ "$(haproxy_command 'show servers state p1' | awk '$2 == "p1" { print $4 }' | sort | xargs)" = "$1" ]
}

has_retried() { # has_retried SERVER
	haproxy_command 'show stat -1 4 -1' | awk -F, -v name="$1" '$2 == name && $16 + $17 > 0' | grep -q .
}

has_failure_of() { # has_failure_of INSTANCE
	bus "$bus_url" request ployz.v1.m1.routed.failures '{"namespace":"shop"}' 5 | grep -q "\"instance\":\"$1\"[^}]*/broken"
}

is_failing() { # is_failing KIND INSTANCE
	routes_show "\"kind\":\"$1\"[^]]*\"instance\":\"$2\"[^}]*\"failing\":true"
}

process() {
	haproxy_command 'show info' | grep '^Pid'
}

bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # its arguments are optional
streams_make || bail "no streams: $(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
claim shop shop.test "tcp/$port"
label 1 eu
for number in 2 3 4 5; do
	label $number eu
	serve $number
	report $number ready
done
commit_shop a true
before=$(process)
ok 'one region has plain servers' has_servers 'a2 a3 a4 a5'
is "$(grep -c 'balance random' "$run_dir/haproxy.cfg")" 0 'and leastconn in every version'

start "$work/load" load -k 2 -n 2 -r 20 -H shop.test "$gateway" /
load_pid=$started
label 4 us
label 5 us
settle
# From 3.2 on, the first far instance needs a reload.
! "${HAPROXY:-haproxy}" -cc 'version_atleast(3.2)' || before=$(process)
ok 'with far instances, HAProxy 3.2 does not use leastconn' grep -q 'balance random' "$run_dir/haproxy.cfg"
is "$(used)" '23 23' 'after a new label, only the near instances get requests'
like "$(routes)" '"instance":"a4"[^}]*"state":"ready"[^}]*"reserve":true' 'the others are reported as a reserve'
commit_shop a false
is "$(used)" '2345 2345' 'a service without the setting uses all'
commit_shop b true
is "$(used)" '23 23' 'a deploy turns it on'
label 1 asia
settle
is "$(used)" '2345 2345' 'a gateway without near instances uses all'
label 1 eu
report 2 unready
report 3 draining
settle
is "$(used)" '45 45' 'the far instances replace those that are not ready'
report 2 ready
report 3 ready
settle
kill "$load_pid"
wait "$load_pid"
like "$(cat "$work/load")" '^requests [1-9].* status 0 errors 0' 'no request has failed'

start "$work/held" perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(shift) or die; sleep' "127.0.0.1:$port"
ok 'the connections of a near instance are reported' within 30 routes_show '"connections":1'
like "$(drained 200 b2 b3)" '"connections":1' 'and a deploy would wait for them'
end_pid "$started"
report 2 unready
settle
start "$work/held" perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(shift) or die; sleep' "127.0.0.1:$port"
within 30 routes_show '"instance":"b3"[^}]*"connections":1' || bail 'no connection is held'
report 3 unready
settle
is "$(used)" '45 45' 'idle far instances replace a near one that is busy'
end_pid "$started"
report 2 ready
report 3 ready
settle

crash 2
is "$(used)" '3 3' 'a refused connection is retried on another near instance'
crash 3
is "$(used)" '45 45' 'and then on the far ones, although the store has no new fact'
ok 'the failure is reported' within 30 is_failing tcp b3
is "$(routes | grep -c reserve)" 0 'and no reserve'
serve 2
ok 'requests return to an instance that works again' within 30 uses 2
ok 'the servers of earlier roles are deleted' within 30 has_servers 'b2:near b3:near b4:far b5:far'

crash 2
report 3 unready
report 4 unready
report 5 unready
settle
start "$work/waiting" curl -s --max-time 30 -H 'Host: shop.test' "http://$gateway/"
within 30 has_retried b2 || bail 'the request is not retried'
serve 2
ok 'without a far instance, a request waits for a near one' within 30 grep -qx 127.0.0.2 "$work/waiting"
is "$(process)" "$before" 'nothing has reloaded HAProxy'

report 4 ready
report 5 ready
settle
end_pid "$routed_pid"
end_pid "$haproxy_pid"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
is "$(used)" '2 2' 'after a boot, HAProxy prefers the near instance without routed'
crash 2
is "$(used)" '45 45' 'and changes to the far ones'

end_pid "$haproxy_pid"
sed -i '/allbackups/d; /^backend roles/d' "$run_dir/haproxy.cfg"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
settle
is "$(used)" '45 45' 'the configuration of an earlier version is replaced'

crash 4
crash 5
for instance in 2=near 4=far 5=far; do
	number=${instance%=*}
	cat >"$work/h2c.cfg" <<-END
	frontend h2c
	mode http
	bind 127.0.0.$number:$app_port proto h2
	http-request return status 500 if { path /broken }
	http-request return content-type text/plain string ${instance#*=}
	END
	start "$work/h2c.log" haproxy -db -f "$work/h2c.cfg"
	echo "$started" >"$work/pid$number"
	within 30 listens "127.0.0.$number:$app_port" || bail "$(cat "$work/h2c.log")"
done
options=',"options":{"protocol":"h2c"}'
commit_shop b true
is "$(get_status shop.test /broken) $(get shop.test /)" '500 near' 'with h2c, requests stay near, also after a 500'
ok 'the failed request names its instance' within 30 has_failure_of b2
crash 2
ok 'a check detects its end' within 30 is_failing http b2
is "$(get shop.test /)" far 'and a far instance answers'
done_testing
