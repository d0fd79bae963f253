# watch.pl RESOLVER:PORT NAME SOCKET: prints the addresses that a resolver returns for a name, and those to which an
# HAProxy sends requests, whenever they change. The lines are `MS dns ADDRESS,ADDRESS…` and `MS gateway …`, where MS is
# the boot-time clock.
use strict;
use warnings;
use IO::Select;
use IO::Socket::INET;
use IO::Socket::UNIX;
use Time::HiRes qw(clock_gettime sleep);

my ($resolver, $name, $socket) = @ARGV;
my %last;
$| = 1;

sub report {
	my ($what, @addresses) = @_;
	my $text = join(',', sort @addresses) || '-';
	return if ($last{$what} // '') eq $text;
	$last{$what} = $text;
	printf "%d %s %s\n", 1000 * clock_gettime(7), $what, $text;
}

my $udp = IO::Socket::INET->new(Proto => 'udp', PeerAddr => $resolver) or die "$resolver: $!\n";
my $id = 0;

sub dns {
	my $query = pack('n6', ++$id & 65535, 0x100, 1, 0, 0, 0) . join('', map { pack 'C/a*', $_ } split /\./, $name) . pack('Cnn', 0, 1, 1);
	$udp->send($query) or return;
	while (IO::Select->new($udp)->can_read(0.5)) {
		defined $udp->recv(my $answer, 4096) or return;
		my ($of, $flags, undef, $count) = unpack 'n4', $answer;
		next if $of != ($id & 65535);
		return if $flags & 15;
		my @found;
		# Every record has a compressed name and four bytes of data.
		push @found, join '.', unpack 'C4', substr $answer, length($query) + 16 * $_ + 12, 4 for 0 .. $count - 1;
		return report('dns', @found);
	}
}

sub gateway {
	my $haproxy = IO::Socket::UNIX->new($socket) or return;
	print $haproxy "show servers state\n";
	# The fields after the server's address are its operational and its administrative state: 0 is `ready`.
	report('gateway', map { my @field = split; @field > 6 && $field[3] =~ /^shop/ && !$field[6] ? $field[4] : () } <$haproxy>);
}

for (;;) {
	dns();
	gateway();
	sleep 0.02;
}
