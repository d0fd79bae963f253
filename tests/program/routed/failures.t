#!/bin/sh
# test: gate, 24 s
# The history of the counters and the failed requests, with a real HAProxy. HAPROXY=PROGRAM selects another version.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh

pool=8

# The path is the status or the fault. /wait/NAME creates NAME.began, and answers with 500 once NAME.go exists.
cat >"$work/service.pl" <<'END'
use IO::Socket::INET;
my ($port, $work) = @ARGV;
my $server = IO::Socket::INET->new(LocalAddr => "127.0.0.11:$port", Listen => 64, ReuseAddr => 1) or die;
$SIG{CHLD} = 'IGNORE';
$/ = "\r\n\r\n";
while (my $client = $server->accept) {
	next if fork;
	my (undef, $path) = split ' ', <$client>;
	if ($path =~ m,^/wait(/\w+),) {
		open my $began, '>', "$work$1.began" or die;
		select undef, undef, undef, 0.05 until -e "$work$1.go" or !-d $work;
	}
	select undef, undef, undef, 0.3 if $path =~ /slow/;
	sleep 2 if $path =~ /late/;
	print $client "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n" and sleep 2 and print $client 'x' and exit if $path eq '/download';
	print $client "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n" and sleep 1 and exit if $path eq '/cut';
	print $client "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx" if $path eq '/stream';
	<$client> if $path =~ /hang|stream/;
	exit if $path =~ /hang|stream|close/;
	printf $client "HTTP/1.1 %d X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", $path =~ m,^/(\d+), ? $1 : 500;
	exit;
}
END

ask() { # ask VERB REQUEST FILTER
	bus "$bus_url" request "ployz.v1.m1.routed.$1" "$2" 15 | jq -cr ".ok | $3"
}
step() { # step NS FILTER
	ask traffic "{\"namespaces\":[\"$1\"],\"history_ms\":900000}" ".ports[] | select(.http) | .steps[0] | $2"
}
sums() {
	step "$1" '[.requests // 0, .errors // 0, .abandoned // 0]'
}
failures() { # failures NS FILTER
	ask failures "{\"namespace\":\"$1\"}" "$2"
}
count() {
	failures "$1" '.requests | length'
}
last() {
	failures "$1" '.requests[-1] | "\(.status) \(.method) \(.host)\(.path) \(.instance): \(.reason)"'
}
prints() { # prints TEXT COMMAND…
	prints_text=$1
	shift
	[ "$("$@")" = "$prints_text" ]
}
becomes() { # becomes TITLE TEXT COMMAND…
	becomes_title=$1 becomes_text=$2
	shift 2
	within 30 prints "$becomes_text" "$@"
	is "$("$@")" "$becomes_text" "$becomes_title"
}
visit() { # visit NS PATH [SECONDS]
	curl -s --max-time "${3:-60}" -H "Host: $1.test" "http://$gateway$2" >/dev/null
}
commit_site() { # commit_site NS STATE [ROUTE]
	claim "$1" "$1.test"
	facts "$1" "$(fact_json "$1.web.0.a" "$1" "$2" 127.0.0.11)"
	commit "$1" "$(head_json "$1" "$intent" "$(http_route "$1.test" /)${3:+,$3}" "$(slot_json 0 "$1.web.0.a" 127.0.0.11)")"
	within 30 is_applied || bail "cannot deploy $1"
}
pause() {
	intent=$(bus "$bus_url" append ployz.v1.intent.pause.shop "{\"namespace\":\"shop\",\"paused\":$1}" any)
	within 30 is_applied
}

bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail 'cannot create the streams'
start "$work/service.log" perl "$work/service.pl" "$app_port" "$work"
prepare
sed -i '/failure-log/d; /^.log/d' "$run_dir/haproxy.cfg"
haproxy_start
routed_start
commit_site shop ready
is "$(ask status '{}' .haproxy.reloads)" 1 'an HAProxy with an earlier configuration is reloaded'

# --- What is an error.

visit shop '/200/slow[1-2]'
visit shop /404
becomes 'requests are counted' '[3,0,0]' sums shop
is "$(step shop '.total_ms >= 590')" true '  with their response time'
pause true
is "$(get_status shop.test /)" 503 'a paused route has the maintenance page'
pause false
is "$(sums shop) $(count shop) $(ask routes '{}' '.routes[0].recent_errors')" '[3,0,0] 0 null' '  which is no error'
visit shop '/500/a?token=secret'
becomes 'a failed request is kept without its query' '500 GET shop.test/500/a shop.web.0.a: the instance sent this status' last shop
visit shop /close
becomes "so is the gateway's own error" \
	'502 GET shop.test/close shop.web.0.a: the instance closed the connection without a response' last shop
becomes 'both are counted' '[5,2,0]' sums shop
is "$(ask routes '{"brief":true}' '.routes[0].recent_errors')" true '  and flagged in the routes'
curl -s -H 'Host: SHOP.test:80' -H 'X-Real-IP: x' "http://$gateway/500"
becomes 'an unusual request has its host' SHOP.test:80 failures shop '.requests[-1].host'

commit_site hung ready
commit_site held starting
visitors=
for request in 'hung /hang 4' 'held / 4' 'shop /stream 4' 'shop /hang 0.5'; do
	# shellcheck disable=SC2086 # several arguments
	visit $request &
	visitors="$visitors $!"
done
# shellcheck disable=SC2086 # a list of pids
wait $visitors
becomes 'a long wait for a hanging instance is an error' '[1,1,1]' sums hung
becomes 'so is one for a replacement' '[1,1,1]' sums held
is "$(last held)" 'null GET held.test/ null: the client left while it waited for an instance' '  which has no status'
becomes 'a short wait and a stream are none' '[8,3,0]' sums shop

# --- Slow requests.

commit_site late ready
visitors=
for path in /200/late /200/slow /download /cut; do
	curl -s -H 'Host: late.test' -H "X-Request-Id: id$path" "http://$gateway$path" >/dev/null &
	visitors="$visitors $!"
done
# shellcheck disable=SC2086 # a list of pids
wait $visitors
becomes 'a late response is listed with its instance, times and id, and a long download is not' \
	'[["/200/late","late.web.0.a",true,"id/200/late"]]' ask failures '{"namespace":"late","slow":true}' \
	'[.requests[] | select(.slow) | [.path, .instance, .response_ms >= 2000, .id]]'
is "$(failures late '[.requests[].path]')" '["/cut"]' '  it is no failure, unlike a response that is cut off'
becomes '  and it is counted' '[4,1]' step late '[.requests, .slow]'

# --- Reloads and restarts. The second request of the idle connection is forwarded by the old process.

perl -MIO::Socket::INET -e '
	my ($gateway, $work) = @ARGV;
	my $socket = IO::Socket::INET->new($gateway) or die;
	$/ = "\r\n\r\n";
	for my $status (200, 501) {
		print $socket "GET /$status HTTP/1.1\r\nHost: shop.test\r\n\r\n";
		<$socket>;
		select undef, undef, undef, 0.05 until -e "$work/first.go" or !-d $work;
	}' "$gateway" "$work" &
within 30 prints '[9,3,0]' sums shop
for name in first second; do
	visit hung /wait/$name &
	within 30 test -e "$work/$name.began"
done
tcp_port=$(free_port)
claim shop "tcp/$tcp_port"
commit_site shop ready "$(tcp_route "$tcp_port")"
: >"$work/first.go"
becomes 'a request that the old process finishes is counted' '[2,2,1]' sums hung
is "$(sums shop) $(count shop)" '[10,4,0] 4' 'a forwarded request is counted and kept once'
: >"$work/second.go"
becomes 'the last request of the old process is kept' 3 count hung
end_pid "$haproxy_pid" 30
haproxy_start
visit shop /500
becomes 'the history outlasts HAProxy' '[11,5,0]' sums shop

# --- A flood, and the removal of its namespace.

commit_site flood failed
visit flood '/[1-2000]'
kill -STOP "$routed_pid"
ok 'HAProxy serves while routed is stopped' visit flood '/[1-2000]'
kill -CONT "$routed_pid"
becomes 'the whole flood is counted' '[4000,4000,0]' sums flood
becomes 'every request is kept or reported as dropped' '[true,4000]' \
	failures flood '(.requests | length) as $kept | [$kept <= 500, $kept + .dropped]'
is "$(count shop) $(failures shop .dropped)" '5 0' 'another namespace keeps its record'
commit flood "{\"namespace\":\"flood\",\"revision\":$intent,\"deploy\":\"rm\"}"
within 30 is_applied
is "$(count flood)" 0 'the record ends with the namespace'
commit_site next ready
is "$(sums next)" '[0,0,0]' 'the next user of the backend inherits nothing'

# --- The access log.

end_pid "$routed_pid" 30
# HAProxy reports its age in whole seconds, so it must be a second older than routed to count as older.
sleep 1
routed_more=--gateway-access-log
routed_start
within 30 is_applied
visit shop '/{200,503}'
becomes 'a new routed begins a new history' '[2,1,0]' sums shop
becomes 'with the access log, only the failed request is kept' '[503]' failures shop '[.requests[].status]'

# --- The brief table.

slots=$(for slot in $(seq 0 199); do slot_json "$slot" "next.web.$slot.a" 127.0.0.11 && echo; done | paste -sd,)
commit next "$(head_json next "$intent" "$(http_route next.test /)" "$slots")"
within 30 is_applied
servers='.routes[] | select(.namespace == "next") | .servers'
is "$(ask routes '{}' "$servers | length")" 200 'the table has every server'
is "$(ask routes '{"brief":true}' "$servers | map(.state)")" '["ready","down"]' 'the brief one has one of each state'
done_testing
