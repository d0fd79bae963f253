#!/usr/bin/perl
# Watches the engines' containers for processes of testsvc that can write to a volume at /data. It reads only /proc,
# and therefore also sees the containers of a machine that is cut off or stalled. It prints these lines:
#
#   start TIME PID NAMESPACE SERVICE MACHINE/COPY   COPY is the name of the engine's volume
#   beside TIME PID OTHER                           OTHER, of the same namespace, still ran after PID had started
#   end TIME PID
use strict;
use warnings;
use lib 'tests/soak/histories';
use History;

my $POLL_S = 0.05;
my %namespace_of; # by pid

# A process that is exiting has no root.
sub is_alive {
	return -d "/proc/$_[0]/root/data";
}

sub examine {
	my ($pid) = @_;
	return if read_file("/proc/$pid/comm") ne "testsvc\n";
	my ($namespace, $service) = read_file("/proc/$pid/cmdline") =~ m{\0--name\0([^/]+)/([^\0]+)} or return;
	my ($copy) = read_file("/proc/$pid/mountinfo") =~ m{\S*?([^/ ]+)(?:/_data)? /data rw} or return;
	my ($machine) = read_file("/proc/$pid/cgroup") =~ m{/ployz-dev-\w+-(m\d)/} or return;
	# A branch has the arguments of its source.
	$namespace = $1 if $copy =~ /^ployz\.([^.]+)\.data/;
	return if !is_alive $pid;
	printf "start %.6f %d %s %s %s/%s\n", now, $pid, $namespace, $service, $machine, $copy;
	for my $other (grep { $namespace_of{$_} eq $namespace && is_alive $_ } keys %namespace_of) {
		printf "beside %.6f %d %d\n", now, $pid, $other;
	}
	$namespace_of{$pid} = $namespace;
}

$| = 1;
while (1) {
	for my $pid (grep { !is_alive $_ } keys %namespace_of) {
		delete $namespace_of{$pid};
		printf "end %.6f %d\n", now, $pid;
	}
	opendir my $proc, '/proc' or die "watch.pl: cannot read /proc: $!\n";
	examine $_ for grep { /^\d/ && !$namespace_of{$_} } readdir $proc;
	pause $POLL_S;
}
