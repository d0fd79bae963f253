#!/usr/bin/perl
# An HTTP server that responds with the head of each request, including a PROXY header before it.
#
#   echo.pl ADDRESS:PORT
#
# A path that ends in /slow is answered after two seconds.
use strict;
use warnings;
use IO::Socket::INET;

local $SIG{CHLD} = 'IGNORE';
my $server = IO::Socket::INET->new(LocalAddr => $ARGV[0], Listen => 64, ReuseAddr => 1) or die "$ARGV[0]: $!\n";
while (my $client = $server->accept) {
	next if fork;
	my ($head, $source) = ('', '');
	while ($head !~ /HTTP\/1\.[01]\r\n(?:.*\r\n)*?\r\n/) {
		sysread $client, $head, 4096, length $head or exit;
	}
	if ($head =~ /^\r\n\r\n\0\r\nQUIT\n/) {
		$source = 'proxied for ' . inet_ntoa(substr $head, 16, 4) . "\n";
		substr $head, 0, 16 + unpack('n', substr $head, 14, 2), '';
	}
	sleep 2 if $head =~ m{^\S+ \S*/slow };
	(my $body = $source . $head) =~ s/\r//g;
	print {$client} "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: ", length $body, "\r\n\r\n$body";
	exit;
}
