#!/usr/bin/perl
# relay-udp LISTEN TARGET DELAY LOSS: relays datagrams to ADDRESS:PORT and back, delays each by DELAY ms, and drops LOSS
# percent of them.
use strict;
use warnings;
use IO::Select;
use IO::Socket::INET;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

my ($listen, $target, $delay, $loss) = @ARGV;
my $server = IO::Socket::INET->new(LocalAddr => $listen, Proto => 'udp') or die "cannot listen on $listen: $!\n";
my $select = IO::Select->new($server);
my (%out, %client, @queue); # client → its socket to the target; socket → client; pending datagrams by due time

srand 1;
print "ready\n";
STDOUT->flush;
while (1) {
	my $now = clock_gettime(CLOCK_MONOTONIC);
	while (@queue && $queue[0][0] <= $now) {
		my (undef, $socket, $data, $to) = @{shift @queue};
		$to ? $socket->send($data, 0, $to) : $socket->send($data);
	}
	for my $socket ($select->can_read(@queue ? $queue[0][0] - $now : undef)) {
		my $from = $socket->recv(my $data, 65535);
		next unless defined $from;
		my @next = ($socket, $data);
		if ($socket == $server) {
			unless ($out{$from}) {
				$out{$from} = IO::Socket::INET->new(PeerAddr => $target, Proto => 'udp') or next;
				$client{$out{$from}} = $from;
				$select->add($out{$from});
			}
			@next = ($out{$from}, $data);
		} else {
			@next = ($server, $data, $client{$socket});
		}
		push @queue, [clock_gettime(CLOCK_MONOTONIC) + $delay / 1000, @next] if rand(100) >= $loss;
	}
}
