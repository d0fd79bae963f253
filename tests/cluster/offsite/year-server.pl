#!/usr/bin/perl
# year-server.pl ADDRESS:PORT DIRECTORY SECONDS: serves a repository with restic's REST protocol, and delays each request.
use strict;
use warnings;
use File::Basename;
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_NODELAY);

my ($address, $directory, $delay) = @ARGV;

sub listing {
	my ($kind) = @_;
	my @files = glob($kind eq 'data' ? 'data/*/*' : "$kind/*");
	return '[' . join(',', map { sprintf '{"name":"%s","size":%d}', basename($_), -s $_ || 0 } @files) . ']';
}

# Returns the status and the body.
sub answer {
	my ($method, $path, $head, $body) = @_;
	return 200, listing $1 if $path =~ m{^(\w+)/$};
	$path =~ s{^data/(..)}{data/$1/$1};
	return unlink($path) ? 200 : 404, '' if $method eq 'DELETE';
	if ($method eq 'POST') {
		open my $file, '>', "new.$$" or die "cannot create $path: $!\n";
		print $file $body;
		close $file and rename "new.$$", $path or die "cannot write $path: $!\n";
		return 200, '';
	}
	open my $file, '<', $path or return 404, '';
	read $file, my $bytes, -s $file;
	my ($first, $last) = $head =~ /^Range: bytes=(\d+)-(\d+)?/mi or return 200, $bytes;
	return 206, substr $bytes, $first, ($last // length $bytes) - $first + 1;
}

sub serve {
	my ($client) = @_;
	local $/ = "\r\n\r\n";
	setsockopt $client, IPPROTO_TCP, TCP_NODELAY, 1;
	while (my $head = <$client>) {
		my ($method, $path) = $head =~ m{^(\w+) /((?:\w+/?)*)} or return;
		read $client, my $body, $head =~ /^Content-Length: (\d+)/mi ? $1 : 0;
		select undef, undef, undef, $delay;
		my ($status, $bytes) = answer $method, $path, $head, $body;
		printf $client "HTTP/1.1 %d -\r\nContent-Type: application/vnd.x.restic.rest.v2\r\nContent-Length: %d\r\n\r\n%s",
			$status, length $bytes, $method eq 'HEAD' ? '' : $bytes;
	}
}

chdir $directory or die "cannot enter $directory: $!\n";
my $listener = IO::Socket::INET->new(LocalAddr => $address, Listen => 128) or die "cannot listen on $address: $!\n";
$SIG{CHLD} = 'IGNORE';
print STDERR "ready\n";
while (my $client = $listener->accept) {
	next if fork // die "cannot fork: $!\n";
	serve $client;
	exit;
}
