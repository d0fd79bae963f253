# Measures the delay of server-sent events.
#
#   events.pl serve PORT                     an event every 40 ms to each client, in one chunk each
#   events.pl follow ADDRESS:PORT HOST S     after S seconds the median and the 99th percentile of the delay, in ms
use strict;
use warnings;
use IO::Socket::INET;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC sleep);

my $PERIOD_S = 0.04;

sub serve {
	my ($port) = @_;
	my $listener = IO::Socket::INET->new(LocalPort => $port, Listen => 99, ReuseAddr => 1) or die "$port: $!\n";

	$SIG{CHLD} = 'IGNORE';
	while (my $client = $listener->accept) {
		next if fork;
		while (defined(my $line = <$client>)) {
			last if $line =~ /^\r?$/;
		}
		$client->autoflush(1);
		print $client "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n";
		my $next = clock_gettime(CLOCK_MONOTONIC);
		while (1) {
			my $event = sprintf "data: %.6f\n\n", clock_gettime(CLOCK_MONOTONIC);
			printf $client "%x\r\n%s\r\n", length $event, $event or exit;
			$next += $PERIOD_S;
			my $left = $next - clock_gettime(CLOCK_MONOTONIC);
			sleep $left if $left > 0;
		}
	}
}

sub follow {
	my ($to, $host, $seconds) = @_;
	my $server = IO::Socket::INET->new(PeerAddr => $to) or die "$to: $!\n";
	my $until = clock_gettime(CLOCK_MONOTONIC) + $seconds;
	my @late;

	print $server "GET / HTTP/1.1\r\nHost: $host\r\n\r\n";
	$server->flush;
	while (clock_gettime(CLOCK_MONOTONIC) < $until) {
		my $line = <$server> // die "the stream ended\n";
		push @late, 1000 * (clock_gettime(CLOCK_MONOTONIC) - $1) if $line =~ /^data: ([\d.]+)/;
	}
	@late = sort { $a <=> $b } @late;
	printf "events %d p50 %.1f p99 %.1f\n", scalar @late, $late[@late / 2], $late[@late * 0.99];
}

my ($verb, @words) = @ARGV;
$verb eq 'serve' ? serve(@words) : follow(@words);
