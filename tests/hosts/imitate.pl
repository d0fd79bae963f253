#!/usr/bin/perl
# imitate.pl KIND LISTEN TARGET COMMAND…: runs an engine that listens on TARGET, and changes its answers on LISTEN into
# those of an engine that cannot be installed here.
#
#   docker-29   accepts no API version before 1.44, and skips a tar entry named `/` while it reports success
#   arm64       claims that architecture, and pulls and imports images for it
use strict;
use warnings;
use IO::Select;
use IO::Socket::UNIX;
use POSIX qw(WNOHANG);

my ($kind, $listen, $target, @command) = @ARGV;

sub send_all {
	my ($socket, $data) = @_;
	while (length $data) {
		my $sent = syswrite $socket, $data or exit;
		substr $data, 0, $sent, '';
	}
	return;
}

sub answer {
	my ($client, $status, $body) = @_;
	send_all($client, "HTTP/1.1 $status\r\nContent-Type: application/json\r\nConnection: close\r\n"
		. 'Content-Length: ' . length($body) . "\r\n\r\n$body");
	exit;
}

sub describe {
	my ($client, $engine, $path) = @_;
	send_all($engine, "GET $path HTTP/1.0\r\n\r\n");
	my ($status, $body) = do { local $/ = undef; <$engine> } =~ m{^\S+ (.*?)\r\n.*?\r\n\r\n(.*)}s or exit;
	if ($kind eq 'arm64') {
		$body =~ s/"Arch":"\w+"/"Arch":"arm64"/g;
		$body =~ s/"Architecture":"\w+"/"Architecture":"aarch64"/g;
	} else {
		$body =~ s/"MinAPIVersion":"[\d.]+"/"MinAPIVersion":"1.44"/g;
		$body =~ s/"Version":"28[^"]*"/"Version":"29.7.0"/g;
	}
	return answer($client, $status, $body);
}

sub relay {
	my ($client, $engine) = @_;
	my $select = IO::Select->new($client, $engine);
	while (my @ready = $select->can_read) {
		for my $from (@ready) {
			sysread $from, my $data, 1 << 16 or exit;
			send_all($from == $client ? $engine : $client, $data);
		}
	}
	exit;
}

# Each connection carries one request.
sub serve {
	my ($client) = @_;
	my $data = '';
	sysread $client, $data, 1 << 16, length $data or exit until $data =~ /\r\n\r\n/;
	my ($head, $body) = split /\r\n\r\n/, $data, 2;
	my ($method, $path) = split ' ', $head;
	my $engine = IO::Socket::UNIX->new($target) or exit;
	answer($client, '400 Bad Request', '{"message":"client version is too old"}')
		if $kind eq 'docker-29' && $path =~ m{^/v1\.(\d+)/} && $1 < 44;
	if ($kind eq 'docker-29' && $method eq 'PUT' && $path =~ m{/archive\?} && $head =~ /^Content-Length: (\d+)/mi) {
		my $length = $1;
		sysread $client, $body, 1 << 16, length $body or exit while length $body < $length;
		answer($client, '200 OK', '') if $body =~ m{^/\0};
	}
	describe($client, $engine, $path) if $path =~ m{^(?:/v[\d.]+)?/(?:version|info)$};
	$head =~ s{/images/create\?}{$&platform=linux/arm64&} if $kind eq 'arm64';
	$head .= "\r\nConnection: close" if $head !~ /^Connection:/mi;
	send_all($engine, "$head\r\n\r\n$body");
	return relay($client, $engine);
}

my $pid = fork // die "cannot fork: $!\n";
exec @command or die "cannot run $command[0]: $!\n" if !$pid;
local $SIG{TERM} = sub { kill TERM => $pid; waitpid $pid, 0; exit };
until (IO::Socket::UNIX->new($target)) {
	exit 1 if waitpid($pid, WNOHANG) > 0;
	select undef, undef, undef, 0.05;
}
unlink $listen;
my $listener = IO::Socket::UNIX->new(Local => $listen, Listen => 128) or die "cannot listen on $listen: $!\n";
while (my $client = $listener->accept) {
	if (!(fork // die "cannot fork: $!\n")) {
		local $SIG{TERM} = 'DEFAULT';
		serve($client);
	}
	1 while waitpid(-1, WNOHANG) > 0;
}
