#!/usr/bin/perl
# Serves the streams that the tickets of a fake agentd name. The token of a ticket selects one of %services.
#
#   fake-streams.pl PORT DIRECTORY
#
# Archives are read from DIRECTORY/sent.tar, and written to DIRECTORY/received.tar.
use strict;
use warnings;
use IO::Socket::INET;

# enum attach_frame
my ($INPUT, $STDOUT, $STDERR, $INPUT_END, $SIGNAL, $RESULT) = (0, 1, 2, 3, 6, 8);
my ($port, $directory) = @ARGV;
my $client;

sub sent {
	open my $in, '<', "$directory/sent.tar" or die "cannot read sent.tar: $!\n";
	local $/;
	return <$in>;
}

sub keep {
	open my $out, '>', "$directory/received.tar" or die "cannot write received.tar: $!\n";
	print $out $_[0];
}

sub send_frame {
	print $client pack 'C x3 N/a', @_;
}

# Reads up to a frame of this kind. Returns the input before it, and its data.
sub read_until {
	my ($wanted, $input) = ($_[0], '');
	while (read($client, my $header, 8)) {
		my ($kind, $size) = unpack 'C x3 N', $header;
		read $client, my $data, $size;
		return ($input, $data) if $kind == $wanted;
		$input .= $data if $kind == $INPUT;
	}
	exit;
}

sub read_all {
	local $/;
	return <$client> // '';
}

# The client closes the stream after the result.
sub finish {
	send_frame($RESULT, $_[0]);
	read_all();
}

my %services = (
	# Streams of frames
	cat => sub {
		send_frame($STDOUT, (read_until($INPUT_END))[0]);
		finish('{"exit_code":0}');
	},
	exit3 => sub {
		send_frame($STDOUT, "output\n");
		send_frame($STDERR, "error\n");
		finish('{"exit_code":3}');
	},
	sleep => sub {
		send_frame($STDOUT, "sleeping\n");
		my $signal = unpack 'N', (read_until($SIGNAL))[1];
		send_frame($STDOUT, "signal $signal\n");
		finish('{"exit_code":42}');
	},
	refuse => sub { finish('{"error":{"code":"NOT_FOUND","message":"no such file","hint":"check the path"}}') },
	close => sub {
		shutdown $client, 1;
		read_all();
	},
	download => sub {
		send_frame($STDOUT, sent());
		finish('{"exit_code":0}');
	},
	upload => sub {
		keep((read_until($INPUT_END))[0]);
		finish('{"exit_code":0}');
	},

	# Streams of bytes
	echo => sub { print $client $_ while <$client> },
	export => sub { print $client sent() },
	import => sub { keep(read_all()) },
);

my $server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port", Listen => 16, ReuseAddr => 1)
	or die "cannot listen on port $port: $!\n";
$SIG{CHLD} = 'IGNORE';
while ($client = $server->accept) {
	if (fork() // die "cannot fork: $!\n") {
		close $client;
		next;
	}
	chomp(my $token = <$client> // exit);
	($services{$token} // die "cannot serve token $token: it is unknown\n")->();
	exit;
}
