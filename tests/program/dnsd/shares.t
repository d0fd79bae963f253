#!/bin/sh
# test: gate, 8 s
# One client of dnsd sends thousands of queries per second and opens hundreds of connections; another client must be
# answered as before. The test runs in its own network namespace, so that it can add the addresses of containers.
. tests/lib/netns.sh
. tests/lib/fixture.sh
. tests/lib/tap.sh
. tests/lib/bus.sh

need_priority
ip link set lo up
for number in 1 10 40; do
	ip addr add "10.101.7.$number/32" dev lo
done
bus_start && streams_make && mirrors_make || bail 'no bus'

append() {
	within 60 bus "$bus_url" append "ployz.v1.$1" "$2" any || bail "cannot append to $1"
}
append intent.member.m1 '{"id":"m1","name":"m1","subnet":"10.101.7.0/24","region":"default","life_cycle":"active"}'
# tenant NS ADDRESS: a namespace with one instance.
tenant() {
	append "intent.namespace.$1" '{"namespace":"'"$1"'","revision":1,"deploy":"a","services":[{"name":"web","slots":[
		{"slot":0,"instance":"'"$1"'.web.0.a","machine":"m1","address":"'"$2"'"}]}]}'
	append "facts.m1.$1" '{"machine":"m1","namespace":"'"$1"'","instances":[{"id":"'"$1"'.web.0.a","namespace":"'"$1"'",
		"service":"web","slot":0,"deploy":"a","epoch":1,"state":"ready","address":"'"$2"'","image":"x","hash":"h",
		"since":"2026-01-01T00:00:00.000Z"}]}'
}
tenant greedy 10.101.7.10
tenant modest 10.101.7.40

# The upstream resolver takes 100 ms for each answer.
cat >"$work/upstream.pl" <<'END'
use IO::Socket::INET; use Time::HiRes qw(time); use Socket;
my $s = IO::Socket::INET->new(Proto => 'udp', LocalAddr => "127.0.0.1:$ARGV[0]") or die;
setsockopt($s, SOL_SOCKET, SO_RCVBUF, 8 << 20);
my @later;
for (;;) {
	my $r = ''; vec($r, fileno($s), 1) = 1;
	my $wait = @later ? $later[0][0] - time : 1;
	if (select($r, undef, undef, $wait > 0 ? $wait : 0)) {
		my $from = recv($s, my $q, 4096, 0);
		push @later, [time + 0.1, $from, $q] if defined $from;
	}
	while (@later && $later[0][0] <= time) {
		my (undef, $to, $q) = @{shift @later};
		my $end = index($q, "\0", 12) + 5;
		send($s, substr($q, 0, 2) . pack('n5', 0x8180, 1, 1, 0, 0) . substr($q, 12, $end - 12) .
			pack('nnnNnC4', 0xc00c, 1, 1, 60, 4, 192, 0, 2, 1), 0, $to);
	}
}
END

# ask ADDRESS RATE SECONDS: how many of a hundred queries were answered with an address.
cat >"$work/ask.pl" <<'END'
use IO::Socket::INET; use Time::HiRes qw(time sleep); use Socket;
my ($from, $rate, $seconds) = @ARGV;
my $s = IO::Socket::INET->new(Proto => 'udp', LocalAddr => $from, PeerAddr => '10.101.7.1:53') or die;
setsockopt($s, SOL_SOCKET, SO_RCVBUF, 8 << 20);
my ($sent, $good, $start) = (0, 0, time);
for (;;) {
	my $now = time - $start;
	last if $now > $seconds + 3 || ($now > $seconds && $good == $sent);
	while ($now < $seconds && $sent < $now * $rate) {
		my $name = "n$sent";
		send($s, pack('n6', $sent++ & 0xffff, 0x100, 1, 0, 0, 0) . chr(length $name) . "$name\7example\0\0\1\0\1", 0);
	}
	my $r = ''; vec($r, fileno($s), 1) = 1;
	next unless select($r, undef, undef, 0.001);
	while (defined recv($s, my $a, 4096, MSG_DONTWAIT)) {
		$good++ if unpack('x6 n', $a);
	}
}
printf "%d\n", 100 * $good / $sent;
END

upstream=$(free_port)
start "$work/upstream.log" perl "$work/upstream.pl" "$upstream"
start "$work/dnsd.log" dnsd --config /dev/null --bus "$bus_url" --machine m1 --credentials "$work" --state "$work/dnsd" \
	--run "$work" --forward "127.0.0.1:$upstream"
within 60 grep -q 'listening on 10.101.7.1:53' "$work/dnsd.log" || bail "$(cat "$work/dnsd.log")"

is "$(perl "$work/ask.pl" 10.101.7.40 20 2)" 100 'a client alone has all its answers'
start "$work/greedy" perl "$work/ask.pl" 10.101.7.10 7700 4
sleep 0.5
share=$(perl "$work/ask.pl" 10.101.7.40 20 3)
diag "answered beside a client with 7,700 queries per second: $share %"
ok 'held: one client with 7,700 queries per second (shares of the forward table)' test "$share" -ge 95
ok 'refused: most of its queries (rate of a client)' \
	within 30 grep -q 'refusing queries from 10.101.7.10:.* in namespace greedy' "$work/dnsd.log"

# Each connection sends a query, so that the other client's connection has been idle for longest.
cat >"$work/connections.pl" <<'END'
use IO::Socket::INET;
sub dial { IO::Socket::INET->new(LocalAddr => $_[0], PeerAddr => '10.101.7.1:53', Timeout => 5) or die "cannot connect: $!\n" }
sub ask {
	my $q = pack('n6', 7, 0x100, 1, 0, 0, 0) . "\3web\5ployz\10internal\0\0\1\0\1";
	local $SIG{PIPE} = 'IGNORE'; local $SIG{ALRM} = sub { die "no answer\n" };
	alarm 5;
	syswrite($_[0], pack('n', length $q) . $q);
	my $n = sysread($_[0], my $a, 512);
	alarm 0;
	return $n;
}
my $modest = dial('10.101.7.40');
ask($modest) or die "not answered at first\n";
my @greedy = map { my $c = dial('10.101.7.10'); ask($c); $c } 1 .. 300;
ask($modest) or die "the connection was closed\n";
END
ok 'held: 300 connections of one client (shares of the connection table)' perl "$work/connections.pl"

done_testing
