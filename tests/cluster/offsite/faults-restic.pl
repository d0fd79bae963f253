#!/usr/bin/perl
# Runs the real restic, and holds one call at a chosen point.
#
#   faults-restic.pl DIRECTORY RESTIC ARGUMENT…
#
# Each call is appended to DIRECTORY/calls. The file DIRECTORY/armed has three lines: a pattern for the arguments of the
# call, a point and a count. The point is `input` or `output`, after that many bytes; or a pattern for the SFTP requests
# `read PATH`, `write PATH` and `remove PATH`, before the one with that number. There the file DIRECTORY/held is created
# with restic's host and pid, and the call continues when that file is removed.
#
# restic keeps the pid of this script, so it gets the signals that ployzctl sends.
use strict;
use warnings;
use Sys::Hostname;

my ($SFTP_OPEN, $SFTP_REMOVE, $SFTP_WRITE_FLAG) = (3, 13, 2);
my ($directory, @command) = @ARGV;
my $restic = $ENV{HELD_RESTIC} // $$;

sub put {
	my ($mode, $name, $text) = @_;
	open my $file, $mode, "$directory/$name" or die "cannot open $name: $!\n";
	print $file "$text\n";
	close $file or die "cannot write $name: $!\n";
}

sub trap_in {
	my ($name) = @_;
	open my $file, '<', "$directory/$name" or return;
	chomp(my @lines = <$file>);
	return @lines;
}

sub hold {
	put '>', 'held', hostname() . " $restic";
	select undef, undef, undef, 0.1 while -e "$directory/held" && kill 0, $restic;
	exit unless kill 0, $restic;
}

# Returns fewer bytes only at the end of the input.
sub take {
	my ($from, $count) = @_;
	my $bytes = '';
	1 while length($bytes) < $count && sysread $from, $bytes, $count - length($bytes), length $bytes;
	return $bytes;
}

sub relay_bytes {
	my ($from, $to, $count) = @_;
	print $to take($from, $count);
	hold;
	while (sysread $from, my $bytes, 65536) {
		print $to $bytes;
	}
}

sub request_of {
	my ($packet) = @_;
	return 'remove ' . unpack 'x5 N/a', $packet if ord($packet) == $SFTP_REMOVE;
	return '' if ord($packet) != $SFTP_OPEN;
	my ($path, $flags) = unpack 'x5 N/a N', $packet;
	return ($flags & $SFTP_WRITE_FLAG ? 'write' : 'read') . " $path";
}

sub relay_requests {
	my ($from, $to, $count, $pattern) = @_;
	while (length(my $length = take($from, 4)) == 4) {
		my $packet = take($from, unpack 'N', $length);
		hold if request_of($packet) =~ $pattern && --$count == 0;
		print $to $length, $packet;
	}
}

# Starts a child that relays this process's standard input or output.
sub interpose {
	my ($side, $relay, @arguments) = @_;
	pipe my $reader, my $writer or die "cannot create a pipe: $!\n";
	if (fork // die "cannot fork: $!\n") {
		($side eq 'input' ? open STDIN, '<&', $reader : open STDOUT, '>&', $writer) or die "cannot redirect: $!\n";
		return;
	}
	my ($from, $to, @unused) = $side eq 'input' ? (\*STDIN, $writer, $reader, \*STDOUT) : ($reader, \*STDOUT, $writer);
	close $_ for @unused, \*STDERR;
	select $to;
	$| = 1;
	$relay->($from, $to, @arguments);
	exit;
}

if ($ENV{HELD_RESTIC}) {
	my (undef, $point, $count) = trap_in 'taken';
	interpose 'input', \&relay_requests, $count, $point;
} else {
	my ($call, $point, $count) = trap_in 'armed';
	put '>>', 'calls', hostname() . " @command";
	# A backup uploads a saved image again only if this check fails.
	die "blob not found\n" if defined $count && $call =~ /^filename=.*image/ && "@command" =~ / stats /;
	if (defined $count && "@command" =~ $call && rename "$directory/armed", "$directory/taken") {
		if ($point =~ /^(in|out)put$/) {
			interpose $point, \&relay_bytes, $count;
		} else {
			# restic starts this script again, in the place of ssh.
			$ENV{HELD_RESTIC} = $$;
			s/sftp\.command=/$&$^X $0 $directory / for @command;
		}
	}
}
exec @command or die "cannot run $command[0]: $!\n";
