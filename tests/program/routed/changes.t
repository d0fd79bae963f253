#!/bin/sh
# test: gate, 65 s
# Other namespaces add and remove routes, and each TCP port causes a reload of HAProxy. No request may fail, WebSockets
# must stay open, and events must not be delayed. CHANGES=N (a multiple of 4) sets the number of changes (200).
. tests/lib/fixture.sh
. tests/lib/tap.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh

CHANGES=${CHANGES:-200}
for needed in nats-server haproxy curl perl; do
	command -v "$needed" >/dev/null || skip_all "there is no $needed"
done

# deploy_at NS REVISION HOST ADDRESS
deploy_at() {
	facts "$1" "$(fact_json "$1.web.0.$2" "$1" ready "$4")"
	commit "$1" "$(head_json "$1" "$2" "$(http_route "$3" /)" "$(slot_json 0 "$1.web.0.$2" "$4")")"
}

# change NUMBER: cycles through adding a host, adding a port, removing the host and removing the port.
change() {
	change_of=c$(($1 / 4))
	case $(($1 % 4)) in
	0)
		port=$(free_port)
		claim $change_of "$change_of.test" "tcp/$port"
		facts $change_of "$(fact_json $change_of.web.0.a $change_of ready 127.0.0.3)"
		change_routes=$(http_route $change_of.test /)
		;;
	1) change_routes="$change_routes,$(tcp_route "$port")" ;;
	2) change_routes=$(tcp_route "$port") ;;
	3) change_routes= ;;
	esac
	commit $change_of "$(head_json $change_of $(($1 % 4 + 1)) "$change_routes" "$(slot_json 0 $change_of.web.0.a 127.0.0.3)")"
	is_applied
}

# word NAME FILE: prints the value after NAME on the last line.
word() {
	tail -n 1 "$2" | awk -v name="$1" '{ for (i = 1; i < NF; i++) if ($i == name) { print $(i + 1); exit } }'
}

bus_start || bail 'the bus did not start'
streams_make || bail "no streams: $(cat "$work/out")"
start "$work/testsvc.log" testsvc --port "$app_port" --name shop
shop_pid=$started
http_port=$app_port
app_port=$(free_port)
start "$work/events.log" perl tests/lib/events.pl serve "$app_port"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
claim events events.test
deploy_at events 1 events.test 127.0.0.2
events=127.0.0.1:$app_port
app_port=$http_port
claim shop shop.test
deploy_at shop 1 shop.test 127.0.0.2
ok 'the first routes are served' is_applied

load -k 16 -n 0 -r 20 -H shop.test "$gateway" / >"$work/load" 2>"$work/load.err" &
load_pid=$!
end_later $load_pid
linger -w 4 -d 0 -H shop.test "$gateway" >"$work/linger" &
linger_pid=$!
end_later $linger_pid
for n in $(seq 0 $((CHANGES - 1))); do
	change "$n" || fail "change $n is applied" "$(applied)"
done
status >"$work/status"
kill -TERM $load_pid $linger_pid
wait $load_pid
wait $linger_pid
is "$(word status "$work/load") $(word errors "$work/load")" '0 0' "$(word requests "$work/load") requests, none failed" ||
	diag "$(cat "$work/load" "$work/load.err")"
is "$(word cut "$work/linger") $(word refused "$work/linger") $(word wrong "$work/linger")" '0 0 0' 'no WebSocket was cut' ||
	diag "$(cat "$work/linger")"
is "$(number_of reloads "$(cat "$work/status")")" $((CHANGES / 2)) 'a reload for each port that comes or goes, none for a host'

# --- an idle client whose HAProxy process and instance are both replaced
mkfifo "$work/go"
perl -MIO::Socket::INET -e '
	my $s = IO::Socket::INET->new(PeerAddr => $ARGV[0]) or die;
	for (1, 2) {
		if ($_ == 2) { open my $go, "<", $ARGV[1]; <$go> }
		print $s "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n"; $s->flush;
		my $status = <$s> // "ended\n"; my $length = 0;
		while (defined(my $l = <$s>)) { last if $l =~ /^\r?$/; $length = $1 if $l =~ /^content-length: (\d+)/i }
		read $s, my $body, $length;
		print $status; STDOUT->flush;
	}' "$gateway" "$work/go" >"$work/idle.out" &
idle=$!
end_later $idle
within 30 test -s "$work/idle.out"
change "$CHANGES" && change $((CHANGES + 1)) || fail 'a port comes' "$(applied)"
end_pid "$shop_pid"
app_port=$(free_port)
start "$work/testsvc.log" testsvc --port "$app_port" --name shop
within 30 listens "127.0.0.3:$app_port"
deploy_at shop 2 shop.test 127.0.0.3
ok 'a service moves' is_applied
echo >"$work/go"
wait $idle
is "$(tr -d '\r' <"$work/idle.out" | paste -sd' ')" 'HTTP/1.1 200 OK HTTP/1.1 200 OK' \
	'a request on a connection of a replaced process reaches it'

# --- events
# A busy machine delays some of them, with and without the gateway: one undisturbed round is enough.
events_are_prompt() {
	perl tests/lib/events.pl follow "$events" events.test 4 >"$work/direct" &
	direct=$!
	perl tests/lib/events.pl follow "$gateway" events.test 4 >"$work/events"
	wait $direct
	perl -e 'exit !($ARGV[0] <= $ARGV[1] + 5)' "$(word p99 "$work/events")" "$(word p99 "$work/direct")"
}
if within 40 events_are_prompt; then
	pass "events: $(cat "$work/events"); without the gateway: $(cat "$work/direct")"
else
	fail 'events are not late' "$(cat "$work/events"); without the gateway: $(cat "$work/direct")"
fi
done_testing
