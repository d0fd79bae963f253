#!/usr/bin/perl
# Watches the processes of testsvc that have a copy of a volume mounted writable at /data. It reads only /proc, and asks
# neither Ployz nor an engine.
#
#   watch.pl DIRECTORY
#
# DIRECTORY has a directory for each namespace, with these files:
#
#   acked        input: the lines that the service has acknowledged
#   ballast      input: what the file of this name in the volume must contain
#   running      output: `PID COPY` for each process; COPY is the name of the engine's volume
#   ran          output: a line for each copy on which a process has run
#   violations   output: a line for each broken rule
#
# The rules:
#
#   1. A process starts only on a complete copy, which has the ballast and every acknowledged line.
#   2. No two processes run on one copy.
#   3. The first process on a copy starts only when no other copy is in use.
#   4. If a process starts on an earlier copy while another copy is in use, that other copy never takes a write again.
#      This happens when a migration is given up and its candidate cannot be reached.
use strict;
use warnings;
use Time::HiRes 'sleep';

my $POLL_S = 0.05;
my ($directory) = @ARGV;
my %running;   # pid => { pid, namespace, copy }
my %has_run;   # copy => 1
my %abandoned; # copy => size of its journal
my %reported;

sub read_file {
	my ($file) = @_;
	open my $in, '<', $file or return undef;
	local $/;
	return scalar <$in>;
}

sub append {
	my ($process, $file, $text) = @_;
	open my $out, '>>', "$directory/$process->{namespace}/$file" or die "watch.pl: cannot report `$text`: $!\n";
	print $out "$text\n";
}

sub violation {
	my ($process, $text) = @_;
	append $process, 'violations', $text unless $reported{"$process->{pid} $text"}++;
}

sub process_of {
	my ($pid) = @_;
	my ($copy, $namespace) = (read_file("/proc/$pid/mountinfo") // '') =~ m{/(ployz\.([^./]+)\.[^/ ]+)(?:/_data)? /data rw}
		or return;
	return { pid => $pid, namespace => $namespace, copy => $copy };
}

# A process that is exiting has no root.
sub is_alive {
	my ($process) = @_;
	return -d "/proc/$process->{pid}/root/data";
}

sub journal_size {
	my ($process) = @_;
	return -s "/proc/$process->{pid}/root/data/journal";
}

sub check_complete {
	my ($process) = @_;
	my ($expected, $data) = ("$directory/$process->{namespace}", "/proc/$process->{pid}/root/data");
	# A line is in the journal before it is acknowledged, so the journal is read last.
	my @acked = (read_file("$expected/acked") // '') =~ /^(.+)\n/mg;
	my %stored = map { $_ => 1 } split /\n/, read_file("$data/journal") // '';
	my $missing = grep { !$stored{$_} } @acked;
	my $differs = (read_file("$expected/ballast") // '') ne (read_file("$data/ballast") // '');
	return unless is_alive $process;
	violation $process, "a process started on $process->{copy}, which lacks $missing acknowledged writes" if $missing;
	violation $process, "a process started on $process->{copy}, whose ballast is incomplete" if $differs;
}

sub check_alone {
	my ($process) = @_;
	my $copy = $process->{copy};
	for my $other (grep { $_->{namespace} eq $process->{namespace} && is_alive $_ } values %running) {
		if ($other->{copy} eq $copy) {
			violation $process, "two processes run on $copy";
		} elsif (!$has_run{$copy}) {
			violation $process, "the first process on $copy started while $other->{copy} was in use";
		} else {
			$abandoned{ $other->{copy} } //= journal_size $other;
		}
	}
}

sub check_abandoned {
	my ($process) = @_;
	my ($before, $now) = ($abandoned{ $process->{copy} }, journal_size $process);
	violation $process, "$process->{copy} took a write after another copy had been resumed"
		if defined $before && defined $now && $now != $before;
}

sub publish {
	my ($namespace) = @_;
	my $file = "$directory/$namespace/running";
	open my $out, '>', "$file.new" or die "watch.pl: cannot write $file.new: $!\n";
	print $out "$_->{pid} $_->{copy}\n" for grep { $_->{namespace} eq $namespace } values %running;
	close $out and rename "$file.new", $file or die "watch.pl: cannot write $file: $!\n";
}

while (1) {
	opendir my $proc, '/proc' or die "watch.pl: cannot read /proc: $!\n";
	my @pids = grep { /^\d/ && !$running{$_} && (read_file("/proc/$_/comm") // '') eq "testsvc\n" } readdir $proc;
	for my $process (grep { !is_alive $_ } values %running) {
		delete $running{ $process->{pid} };
		publish $process->{namespace};
	}
	for my $process (map { process_of $_ } @pids) {
		check_alone $process;
		check_complete $process;
		append $process, 'ran', $process->{copy} unless $has_run{ $process->{copy} }++;
		$running{ $process->{pid} } = $process;
		publish $process->{namespace};
	}
	check_abandoned $_ for values %running;
	sleep $POLL_S;
}
