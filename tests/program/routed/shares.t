#!/bin/sh
# test: gate, 3 s
# A real HAProxy with routed's configuration: neither one namespace nor one client address uses up the gateway.
. tests/lib/fixture.sh
. tests/lib/tap.sh

for needed in haproxy curl perl; do
	command -v "$needed" >/dev/null || skip_all "there is no $needed"
done
mkdir -p "$work/run" "$work/state"
gateway=$(free_port)
app=$(free_port)

# route NS, backend NS SLOT: of the saved table.
route() {
	printf '{"key":"%s.test/","kind":"http","namespace":"%s","host":"%s.test","path":"/","owner":"%s/web/http"}' \
		"$1" "$1" "$1" "$1"
}
backend() {
	printf '{"owner":"%s/web/http","kind":"http","slot":%s,"servers":[{"instance":"%s-web","machine":"m1",
		"address":"127.0.0.1","port":%s,"state":"ready"}]}' "$1" "$2" "$1" "$app"
}
printf '{"routes":[%s,%s],"backends":[%s,%s]}' "$(route greedy)" "$(route modest)" "$(backend greedy 1)" \
	"$(backend modest 2)" >"$work/state/table.json"

# Answers every request but those for /hold.
cat >"$work/app.pl" <<'END'
use IO::Socket::INET;
my $l = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ARGV[0]", Listen => 99, ReuseAddr => 1) or die;
my @held;
while (my $c = $l->accept) {
	sysread($c, my $request, 4096);
	if ($request =~ m{^GET /hold}) { push @held, $c; next }
	print $c "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\nyes";
	close $c;
}
END
start "$work/app.log" perl "$work/app.pl" "$app"
routed --prepare --config /dev/null --machine m1 --state "$work/state" --run "$work/run" \
	--gateway-http "127.0.0.1:$gateway" --gateway-connections 3 >"$work/out" 2>&1 || bail "$(cat "$work/out")"
start "$work/haproxy.log" haproxy -db -f "$work/run/haproxy.cfg"

# get NS PATH FROM: the body; the last part of the client's address is FROM.
get() {
	curl -s --max-time "${4-5}" --interface "127.0.0.$3" -H "Host: $1.test" "http://127.0.0.1:$gateway$2"
}
answers() {
	[ "$(get "$@")" = yes ]
}
ok 'a request' within 30 answers greedy / 2
# A request that is just finishing still counts, so a refused request is retried.
for from in 3 4 5; do
	start "$work/held.$from" curl -s --retry 9 --retry-delay 1 --max-time 60 --interface "127.0.0.$from" \
		-H 'Host: greedy.test' "http://127.0.0.1:$gateway/hold"
done
refuses() {
	get greedy / 6 | grep -q '^this site has 3 requests in progress, which is its limit'
}
ok 'refused: a fourth request to a namespace that holds three (limit of a namespace)' within 30 refuses
ok 'held: requests to another namespace (limit of a namespace)' answers modest / 6

# HAProxy's threads accept concurrently, so any of the four requests may be the one over the limit.
cat >"$work/idle.pl" <<'END'
use IO::Select;
use IO::Socket::INET;
my @idle = map { IO::Socket::INET->new(LocalAddr => '127.0.0.7', PeerAddr => "127.0.0.1:$ARGV[0]") or die } 1 .. 4;
my @ended = IO::Select->new(@idle)->can_read(9) or die "all four stay open\n";
sysread($_, my $nothing, 1) and die "a connection was answered\n" for @ended;
END
ok 'refused: a fourth connection of an address that has three (limit of a client)' perl "$work/idle.pl" "$gateway"
ok 'held: requests of another address (limit of a client)' answers modest / 8

# A namespace's containers on one machine: each has its own address, all have one network.
cat >"$work/many.pl" <<'END'
use IO::Select;
use IO::Socket::INET;
my @idle = map { IO::Socket::INET->new(LocalAddr => "127.0.1.$_", PeerAddr => "127.0.0.1:$ARGV[0]") or die } 1 .. 7;
my @ended = IO::Select->new(@idle)->can_read(9) or die "all seven stay open\n";
sysread($_, my $nothing, 1) and die "a connection was answered\n" for @ended;
END
ok 'refused: a seventh connection of a network whose clients may have three (limit of a network)' \
	perl "$work/many.pl" "$gateway"

done_testing
