# Connects to the store with the leaf node protocol, as an attacker with a machine's key would. There is no nats-server
# at this end to enforce the permissions.
#
#   perl tests/lib/leaf.pl ADDRESS PORT SEED-FILE VERB [ARGUMENT…]
#
#   sign                       signs in once for each line of the input, which has JSON fields that replace the key's, or
#                              nothing; prints `accepted` or the server's error
#   try [FIELDS]               the same for each line of the protocol; a payload follows after a tab
#   listen SECONDS SUBJECT…    prints the subjects of received messages
#   overhear SECONDS SUBJECT…  the same after claiming permission to receive everything
#   record SECONDS SUBJECT…    like `overhear`, but also prints headers and payload after each subject, on the same line
#   unsigned LINE              sends this line instead of signing in
#   replay SUBJECT OTHER       sends the second message on SUBJECT once more, on OTHER: same headers, signature and reply;
#                              the first one was signed without the receiver's challenge
#   repeat SUBJECT TEXT INBOX  publishes the text every 2 ms, until the link ends. At most 50 messages are unanswered, so a
#                              slow store stays busy without a growing queue. Prints `acknowledged` after 100 answers
#   subscribe COUNT PREFIX     makes COUNT subscriptions; prints `done` when the server has them, and keeps them
use strict;
use warnings;
use IO::Select;
use IO::Socket::IP;
use IPC::Open2;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

my ($address, $port, $seed, $verb, @words) = @ARGV;
my $socket;
my $buffer = '';
$| = 1;
$SIG{PIPE} = 'IGNORE';

# line SECONDS: returns the next line, or undef on timeout or end of connection.
sub fill {
	my ($until) = @_;
	my $left = $until - clock_gettime(CLOCK_MONOTONIC);
	return $left > 0 && IO::Select->new($socket)->can_read($left) && sysread $socket, $buffer, 1 << 16, length $buffer;
}
sub line {
	my ($until) = @_;
	fill($until) or return while $buffer !~ /\r\n/;
	$buffer =~ s/^(.*?)\r\n//s;
	return $1;
}
sub soon { clock_gettime(CLOCK_MONOTONIC) + ($_[0] // 10) }

sub send_all {
	my ($text) = @_;
	while (length $text) {
		my $sent = syswrite $socket, $text or return;
		substr $text, 0, $sent, '';
	}
}

# The server answers a ping only after it has sent all earlier refusals.
sub outcome {
	send_all("PING\r\n");
	while (defined(my $line = line(soon))) {
		return $1 if $line =~ /^-ERR '?(.*?)'?$/;
		return 'accepted' if $line eq 'PONG';
		message($line) if $line =~ /^[LH]MSG /;
	}
	return 'closed';
}

# Reads the headers and the payload of a message whose first line has been read.
sub message {
	my ($line) = @_;
	my ($size) = $line =~ /(\d+)$/;
	fill(soon) or return while length $buffer < $size + 2;
	my $payload = substr $buffer, 0, $size + 2, '';
	return $line, $payload;
}

sub next_message {
	my ($until) = @_;
	while (defined(my $line = line($until))) {
		send_all("PONG\r\n") if $line eq 'PING';
		return message($line) if $line =~ /^[LH]MSG /;
	}
	return;
}

# The given fields replace those derived from the key; SIGNATURE stands for the key's signature. On a busy machine, the
# server's sign-in timeout may expire.
sub sign {
	my ($fields) = @_;
	my $answer = 'no connection';
	my $until = soon(60);
	while (clock_gettime(CLOCK_MONOTONIC) < $until) {
		$buffer = '';
		$socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Timeout => 5) or last;
		my $info = line(soon) // next;
		send_all(greeting($info, $fields));
		$answer = outcome();
		last if $answer ne 'Authentication Timeout' && $answer ne 'closed';
	}
	return $answer;
}
sub greeting {
	my ($info, $fields) = @_;
	my $pid = open2(my $out, my $in, 'leaf', $seed);
	print $in "$info\r\n";
	close $in;
	my $connect = <$out>;
	waitpid $pid, 0;
	return $connect if !length($fields // '');
	my ($signature) = $connect =~ /("sig":"[^"]*")/;
	$fields =~ s/SIGNATURE/$signature/;
	return "CONNECT {$fields,\"headers\":true,\"name\":\"local\"}\r\n";
}

sub repeat {
	my ($subject, $text, $inbox) = @_;
	my ($UNANSWERED_MAX, $sent, $answered) = (50, 0, 0);
	send_all("LS+ $inbox\r\n");
	while (syswrite $socket, "LMSG $subject $inbox " . length($text) . "\r\n$text\r\n") {
		my $due = soon(0.002);
		$sent++;
		while (my ($head) = next_message($sent - $answered < $UNANSWERED_MAX ? $due : soon)) {
			print "acknowledged\n" if $head =~ /^\S+ \Q$inbox\E / && ++$answered == 2 * $UNANSWERED_MAX;
		}
	}
}

if ($verb eq 'sign' || $verb eq 'try') {
	while (my $line = <STDIN>) {
		chomp $line;
		my $answer = sign($verb eq 'sign' ? $line : $words[0]);
		if ($verb eq 'try' && $answer eq 'accepted') {
			send_all(join '', map { "$_\r\n" } split /\t/, $line, -1);
			$answer = outcome();
		}
		print "$answer\n";
	}
	exit;
}
if ($verb eq 'unsigned') {
	$socket = IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Timeout => 5) or die "no connection\n";
	line(soon);
	send_all("$words[0]\r\n");
	print outcome(), "\n";
	exit;
}
my $signed = sign();
if ($signed ne 'accepted') {
	print "$signed\n";
} elsif ($verb eq 'listen' || $verb eq 'overhear' || $verb eq 'record') {
	my $until = soon(shift @words);
	# The first of these lines only negotiates compression.
	send_all(qq(INFO {"headers":true,"import":{"allow":[">"]},"export":{"allow":[">"]}}\r\n) x 2) if $verb ne 'listen';
	send_all(join '', map { "LS+ $_\r\n" } @words);
	print "ready\n" if outcome() eq 'accepted';
	while (my ($head, $payload) = next_message($until)) {
		print +(split / /, $head)[1], $verb eq 'record' ? ' ' . $payload =~ tr/ -~/ /cr : '', "\n";
	}
} elsif ($verb eq 'replay') {
	my ($subject, $other) = @words;
	send_all("LS+ $subject\r\n");
	print 'ready: ', outcome(), "\n";
	next_message(soon(60));
	my ($head, $payload) = next_message(soon(60)) or die "no message on $subject\n";
	$head =~ s/ \S+/ $other/;
	send_all("$head\r\n$payload");
	print 'replayed: ', outcome(), "\n";
} elsif ($verb eq 'repeat') {
	repeat(@words);
} elsif ($verb eq 'subscribe') {
	my ($count, $prefix) = @words;
	send_all(join '', map { "LS+ $prefix$_\r\n" } 1 .. $count);
	print outcome() eq 'accepted' ? "done\n" : "closed\n";
	1 while next_message(soon(600));
}
