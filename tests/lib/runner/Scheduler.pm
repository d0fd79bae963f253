# Runs jobs side by side, as far as the processors have room for them.
#
# Each processor has $PLACES, which is room for one cluster or four other tests. A test often waits, so more start while the
# processors are idle, up to $PLACES_MAX. JOBS replaces these rules with a fixed number.
package Scheduler;
use strict;
use warnings;
use Job;
use List::Util qw(any first sum0);
use POSIX qw(setsid WNOHANG);
use Time::HiRes qw(clock_gettime sleep CLOCK_MONOTONIC);

my $PLACES = 4;
my $PLACES_MAX = 12;
my $CLUSTER_PLACES = 4;
my $IDLE_MIN = 0.15;
my $IDLE_PERIOD_S = 2;
my $POLL_S = 0.05;
my $NICE_MAX = 19;

my $processors = 0 + `nproc`;
my (%running, $stopped, @period, $were_idle);

sub now { return clock_gettime CLOCK_MONOTONIC }

# Returns the time, and the idle and the total ticks of all processors. Work with a lowered priority counts as idle.
sub ticks {
	my (undef, @ticks) = split ' ', (Job::lines_of '/proc/stat')[0];
	return now, $ticks[1] + $ticks[3], sum0 @ticks[ 0 .. 7 ];
}

sub measure_idleness {
	return if now() < $period[0] + $IDLE_PERIOD_S;
	my @ticks = ticks;
	$were_idle = $ticks[1] - $period[1] > $IDLE_MIN * ($ticks[2] - $period[2]);
	@period = @ticks;
}

sub foreground { return grep { !$_->{is_lowered} } values %running }

sub has_room {
	my @jobs = (@_, foreground);
	return 1 unless foreground;
	return 0 if any { $_->{alone} } @jobs;
	return @jobs <= $ENV{JOBS} if $ENV{JOBS};

	my $places = sum0(map { $_->{is_cluster} ? $CLUSTER_PLACES : 1 } @jobs) / $processors;
	return $places <= ($were_idle ? $PLACES_MAX : $PLACES);
}

# The session is lowered too, because the kernel may share the processors among sessions first.
sub lower_priority {
	setpriority 0, 0, $NICE_MAX;
	open my $session, '>', '/proc/self/autogroup' or return;
	syswrite $session, $NICE_MAX or warn "cannot lower the priority of a background test: $!; it may delay the others\n";
}

# Each job has its own session, so that only the runner receives the terminal's ^C. Without `log`, the job shares the
# runner's output.
sub start {
	my ($job, @command) = @_;
	my $pid = fork // die "cannot start $job->{name}: $!\n";
	if (!$pid) {
		setsid;
		lower_priority if $job->{is_lowered};
		@SIG{qw(INT TERM HUP PIPE)} = ('DEFAULT') x 4;
		%ENV = (%ENV, %{ $job->{variables} // {} });
		open STDIN, '<', '/dev/null';
		my $has_output = !$job->{log} || open(STDOUT, '>', $job->{log}) && open(STDERR, '>', "$job->{log}.err");
		exec { $command[0] } @command if $has_output && !$stopped;
		warn "cannot start $job->{name}: $!\n" unless $stopped;
		POSIX::_exit(127);
	}
	$job->{began} = now;
	$running{$pid} = $job;
	($were_idle, @period) = (0, ticks);
	kill 'TERM', $pid if $stopped;
}

sub children_cpu_s { return sum0((times)[ 2, 3 ]) }

# Returns a job that has ended, or nothing after a short wait.
sub reap {
	my $cpu_s = children_cpu_s;
	my $job = delete $running{ waitpid -1, WNOHANG };
	if (!$job) {
		sleep $POLL_S;
		measure_idleness;
		return;
	}
	@$job{qw(status took_s cpu_s)} = ($?, now() - $job->{began}, children_cpu_s() - $cpu_s);
	return $job;
}

# Ends the running jobs without a result, and starts no more.
sub stop {
	return if $stopped++;
	kill '-TERM', $_ or kill 'TERM', $_ for keys %running;
}

sub is_stopped { return $stopped }

# Runs one command, and returns whether it has succeeded.
sub run_command {
	my $job = { name => "@_" };
	start $job, @_;
	reap while %running;
	return $job->{status} == 0;
}

# Runs the jobs in their order. One that must run alone waits for the others, unless `in_order` is set. The callback
# `command` returns the command of a job, or nothing to leave the job out; `ended` gets each job that has run.
#
# The background jobs start with the first other job, at the lowest priority, and use the processor time that the others leave.
sub run {
	my ($jobs, %with) = @_;
	my $lowers = !$with{in_order} && !$ENV{JOBS} && any { !$_->{background} } @$jobs;
	$_->{is_lowered} = $lowers && $_->{background} for @$jobs;
	my @lowered = grep { $_->{is_lowered} } @$jobs;
	my @queue = grep { !$_->{is_lowered} } @$jobs;
	while (%running || @queue && !$stopped) {
		my $next = (first { !$_->{alone} || $with{in_order} } @queue) // $queue[0];
		if ($next && !$stopped && has_room $next) {
			@queue = grep { $_ != $next } @queue;
			for my $job ($next, splice @lowered) {
				my @command = $with{command}->($job);
				start $job, @command if @command;
			}
		} elsif (my $job = reap) {
			$with{ended}->($job) unless $stopped;
		}
	}
}

# An error of the runner must not leave tests behind.
END {
	local $?;
	stop;
	reap while %running;
}

1;
