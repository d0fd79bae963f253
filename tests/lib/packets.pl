# Sends and receives packets for the tests of the packet filter, in the current network namespace.
#
#   serve LOG tcp|udp ADDRESS PORT …   accepts connections, answers datagrams, and writes each datagram's text to LOG
#   connect tcp|udp ADDRESS PORT       prints open, refused or silent
#   ask ADDRESS PORT FILE              sends datagrams until FILE exists; fails if one is not answered
#   seen ADDRESS PORT                  prints the client address that the server sees
#   ping ADDRESS BYTES                 prints answer, large or silent for an unfragmented IP packet of that size
#   sink ADDRESS PORT                  accepts one connection, and prints its megabits per second at the end
#   pour ADDRESS PORT SECONDS          sends as fast as possible
#   forge LINK FIELD=VALUE …           sends one Ethernet frame: a datagram, or an ARP reply with arp=1; LINK `-`: a
#                                      plain datagram, routed by the kernel
#                                      fields: to_mac from_mac from to port text arp
use strict;
use warnings;
use IO::Select;
use IO::Socket::IP;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
use Socket qw(:DEFAULT IPPROTO_UDP SOL_SOCKET SO_BROADCAST);

my $PATIENCE = 0.4;    # seconds: everything is on this machine

sub serve {
	my ($log, @words) = @_;
	my $sockets = IO::Select->new;
	my %udp;
	open my $out, '>>', $log or die "$log: $!\n";
	$out->autoflush(1);
	while (my ($protocol, $address, $port) = splice @words, 0, 3) {
		my %at = (LocalHost => $address, LocalPort => $port, Proto => $protocol, ReuseAddr => 1, V6Only => 0);
		my $socket = IO::Socket::IP->new(%at, $protocol eq 'tcp' ? (Listen => 64) : ())
			or die "$protocol $address $port: $@\n";
		$udp{$socket} = 1 if $protocol eq 'udp';
		$sockets->add($socket);
	}
	print $out "ready\n";
	while (my @ready = $sockets->can_read) {
		for my $socket (@ready) {
			if (!$udp{$socket}) {
				my $connection = $socket->accept;
				print $connection $connection->peerhost, "\n" if $connection;
				close $connection if $connection;
				next;
			}
			my $from = recv $socket, my $text, 1500, 0;
			print $out "$text\n";
			send $socket, 'answer', 0, $from if defined $from;
		}
	}
}

sub connect_to {
	my ($protocol, $address, $port) = @_;
	my $socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Proto => $protocol,
		Timeout => $PATIENCE);
	if ($protocol eq 'tcp') {
		return $socket ? 'open' : $!{ETIMEDOUT} || $!{EINPROGRESS} ? 'silent' : 'refused';
	}
	return 'refused' unless $socket;
	send $socket, 'question', 0 or return 'refused';
	return 'silent' unless IO::Select->new($socket)->can_read($PATIENCE);
	return defined recv($socket, my $text, 1500, 0) ? 'open' : 'refused';
}

sub ask {
	my ($address, $port, $file) = @_;
	my $socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Proto => 'udp') or die "$address: $@\n";
	my $answers = IO::Select->new($socket);
	until (-e $file) {
		send $socket, 'question', 0 or die "send: $!\n";
		$answers->can_read(10) or die "no answer\n";
		defined recv($socket, my $text, 1500, 0) or die "recv: $!\n";
	}
}

sub seen {
	my ($address, $port) = @_;
	my $socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Timeout => 5) or return 'nothing';
	return <$socket> =~ s/^::ffff:|\n//gr;
}

sub sink {
	my ($address, $port) = @_;
	my $server = IO::Socket::IP->new(LocalHost => $address, LocalPort => $port, Listen => 1, ReuseAddr => 1)
		or die "$address $port: $@\n";
	print STDERR "ready\n";
	my $socket = $server->accept;
	my ($begin, $bytes) = (clock_gettime(CLOCK_MONOTONIC), 0);
	while (my $size = sysread $socket, my $text, 1 << 18) {
		$bytes += $size;
	}
	printf "%.1f\n", 8e-6 * $bytes / (clock_gettime(CLOCK_MONOTONIC) - $begin);
}

sub pour {
	my ($address, $port, $seconds) = @_;
	my $socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Timeout => 5) or die "$address: $@\n";
	my ($end, $text) = (clock_gettime(CLOCK_MONOTONIC) + $seconds, 'x' x (1 << 18));
	while (clock_gettime(CLOCK_MONOTONIC) < $end) {
		syswrite $socket, $text or die "write: $!\n";
	}
}

sub ping {
	my ($address, $bytes) = @_;
	socket my $socket, AF_INET, SOCK_RAW, 1 or die "raw socket: $!\n";
	setsockopt $socket, 0, 10, pack 'i', 2 or die "IP_MTU_DISCOVER: $!\n";
	my $text = 'x' x ($bytes - 28);
	my $echo = pack 'CCnnn', 8, 0, 0, $$ & 0xffff, 1;
	substr $echo, 2, 2, pack 'n', checksum($echo . $text);
	send $socket, $echo . $text, 0, pack_sockaddr_in(0, inet_aton($address)) or return $!{EMSGSIZE} ? 'large' : $!;
	while (IO::Select->new($socket)->can_read(2)) {
		recv $socket, my $answer, 65536, 0;
		return 'answer' if unpack('x20 C x3 n', $answer) == 0 && length $answer == $bytes;
	}
	return 'silent';
}

sub mac { pack 'H*', $_[0] =~ tr/://dr }

sub checksum {
	my $sum = 0;
	$sum += $_ for unpack 'n*', $_[0];
	$sum = ($sum & 0xffff) + ($sum >> 16) while $sum >> 16;
	return ~$sum & 0xffff;
}

sub forge {
	my ($link, @words) = @_;
	my %of = (to_mac => 'ff:ff:ff:ff:ff:ff', port => 9, text => '', map { split /=/, $_, 2 } @words);
	my ($from, $to) = map { inet_aton($_) } @of{qw(from to)};
	my $frame = $link eq '-' ? '' : mac($of{to_mac}) . mac($of{from_mac});
	if ($of{arp}) {
		$frame .= pack('n nnCCn', 0x0806, 1, 0x0800, 6, 4, 2) . mac($of{from_mac}) . $from . mac($of{to_mac}) . $to;
	} else {
		my $header = pack 'CCnnnCCna4a4', 0x45, 0, 28 + length $of{text}, 1, 0, 64, IPPROTO_UDP, 0, $from, $to;
		substr $header, 10, 2, pack 'n', checksum($header);
		$header .= pack('nnnn', 9, $of{port}, 8 + length $of{text}, 0) . $of{text};
		$frame .= $link eq '-' ? $header : pack('n', 0x0800) . $header;
	}
	if ($link eq '-') {
		socket my $socket, AF_INET, SOCK_RAW, 255 or die "raw socket: $!\n";
		send $socket, $frame, 0, pack_sockaddr_in(0, $to) or die "send: $!\n";
		return;
	}
	socket my $socket, 17, SOCK_RAW, 0 or die "packet socket: $!\n";
	my $number = `ip -o link show dev $link` =~ /^(\d+):/ ? $1 : die "no link $link\n";
	send $socket, $frame, 0, pack('SnlSCCa8', 17, 3, $number, 1, 0, 6, mac($of{to_mac})) or die "send: $!\n";
}

my $verb = shift;
if ($verb eq 'serve') {
	serve(@ARGV);
} elsif ($verb eq 'connect') {
	print connect_to(@ARGV), "\n";
} elsif ($verb eq 'ask') {
	ask(@ARGV);
} elsif ($verb eq 'sink') {
	sink(@ARGV);
} elsif ($verb eq 'pour') {
	pour(@ARGV);
} elsif ($verb eq 'seen') {
	print seen(@ARGV), "\n";
} elsif ($verb eq 'ping') {
	print ping(@ARGV), "\n";
} else {
	forge(@ARGV);
}
