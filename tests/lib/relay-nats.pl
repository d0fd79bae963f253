#!/usr/bin/perl
# relay-nats LISTEN TARGET: relays NATS client connections between two loopback ports, and drops or delays selected
# messages. A message is always dropped whole, and the connection continues.
#
# Commands are read from standard input, one per line. PATTERN is matched against `SUBJECT PAYLOAD` of published
# messages.
#   answer N PATTERN    forward the next N matching requests, and drop their answers
#   request N PATTERN   drop the next N matching requests
#   keep N PATTERN      hold back the next N matching requests; 0: all of them
#   deaf PATTERN        drop messages from the server whose subject matches
#   go                  forward the held requests, and stop holding requests back
# The relay prints `answer SUBJECT`, `request SUBJECT` or `kept SUBJECT` for each affected message, `went N` after `go`,
# and `done` when a command is in effect.
use strict;
use warnings;
use IO::Select;
use IO::Socket::INET;

my ($listen, $target) = @ARGV;
my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $listen, Listen => 64, ReuseAddr => 1)
	or die "cannot listen on port $listen: $!";
my $select = IO::Select->new($listener, \*STDIN);
my (%side, %lost); # socket → its connection and direction; inboxes whose answers are lost
my (@rules, @kept, @deaf);
my $told = '';
$SIG{PIPE} = 'IGNORE';
$| = 1;

sub drop {
	for my $socket (@_) {
		$select->remove($socket);
		delete $side{$socket};
		close $socket;
	}
}

sub pass_on {
	my ($to, $data) = @_;
	while (length $data) {
		my $sent = syswrite $to, $data;
		return unless defined $sent;
		substr $data, 0, $sent, '';
	}
}

# Returns the verb, the fields and the full text of the first message in a buffer, or nothing if it is incomplete.
sub message {
	my ($buffer) = @_;
	my $end = index $$buffer, "\r\n";
	return if $end < 0;
	my ($verb, @words) = split ' ', substr $$buffer, 0, $end;
	my $size = $end + 2;
	$size += $words[-1] + 2 if ($verb // '') =~ /^H?(?:PUB|MSG)$/i;
	return if length $$buffer < $size;
	return (uc($verb // ''), \@words, substr $$buffer, 0, $size, '');
}

# Returns the rule that applies to a request, if there is one.
sub rule_of {
	my ($subject, $whole) = @_;
	for my $rule (@rules) {
		next unless $rule->{left} && "$subject $whole" =~ $rule->{pattern};
		$rule->{left}-- if $rule->{left} > 0;
		return $rule->{does};
	}
	return '';
}

sub from_client {
	my ($to, $verb, $words, $whole) = @_;
	if ($verb =~ /PUB/) {
		my $does = rule_of($words->[0], $whole);
		print "$does $words->[0]\n" if $does;
		$lost{$words->[1]} = 1 if $does eq 'answer';
		push @kept, [$to, $whole] if $does eq 'kept';
		return if $does eq 'request' || $does eq 'kept';
	}
	pass_on($to, $whole);
}

sub from_server {
	my ($to, $verb, $words, $whole) = @_;
	return if $verb =~ /MSG/ && (delete $lost{$words->[0]} || grep { $words->[0] =~ $_ } @deaf);
	pass_on($to, $whole);
}

sub told {
	my ($line) = @_;
	if ($line =~ /^(answer|request) (\d+) (.*)$/) {
		push @rules, { does => $1, left => $2, pattern => qr/$3/s };
	} elsif ($line =~ /^keep (\d+) (.*)$/) {
		push @rules, { does => 'kept', left => $1 || -1, pattern => qr/$2/s };
	} elsif ($line =~ /^deaf (.*)$/) {
		push @deaf, qr/$1/s;
	} elsif ($line eq 'go') {
		@rules = grep { $_->{does} ne 'kept' } @rules;
		pass_on(@$_) for @kept;
		print 'went ', scalar @kept, "\n";
		@kept = ();
	} else {
		die "not understood: $line";
	}
	print "done\n";
}

print "ready\n";
while (1) {
	for my $socket ($select->can_read) {
		if ($socket == $listener) {
			my $in = $listener->accept or next;
			my $out = IO::Socket::INET->new(PeerAddr => "127.0.0.1:$target");
			unless ($out) {
				close $in;
				next;
			}
			$side{$in} = { to => $out, fn => \&from_client, text => '' };
			$side{$out} = { to => $in, fn => \&from_server, text => '' };
			$select->add($in, $out);
			next;
		}
		if ($socket == \*STDIN) {
			my $n = sysread STDIN, $told, 65536, length $told;
			exit 0 unless $n;
			told($1) while $told =~ s/^(.*)\n//;
			next;
		}
		my $side = $side{$socket} or next;
		my $n = sysread $socket, $side->{text}, 65536, length $side->{text};
		unless ($n) {
			drop($socket, $side->{to});
			next;
		}
		while (my ($verb, $words, $whole) = message(\$side->{text})) {
			$side->{fn}->($side->{to}, $verb, $words, $whole);
		}
	}
}
