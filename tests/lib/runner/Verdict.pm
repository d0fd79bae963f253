# Judges the TAP output of a job that has ended, and prints its result.
package Verdict;
use strict;
use warnings;
use Job;
use List::Util qw(any head tail);

my $FAILURE_LINES_MAX = 200;
my $LAST_LINES = 20;

# Returns why the job has failed, or nothing.
sub fault {
	my ($job) = @_;
	my @output = @{ $job->{output} };
	my $checks = grep { /^(not )?ok\b/ } @output;
	my $failed = grep { /^not ok\b/ } @output;
	my @plans = map { /^1\.\.(\d+)/ } @output;

	return 'it has bailed out' if $job->{bailed};
	return "$failed of $checks checks have failed" if $failed;
	return 'signal ' . ($job->{status} & 127) . ' has ended it' if $job->{status} & 127;
	return 'its exit code is ' . ($job->{status} >> 8) if $job->{status};
	return "it has run $checks checks, and planned " . ("@plans" || 'none') if "@plans" ne $checks;
	return 'it has no check' unless $checks || $job->{skipped};
	return;
}

# Sets `output`, `bailed`, `skipped`, `left_out`, `fault` and `passed`.
sub judge {
	my ($job) = @_;
	my @output = -e $job->{log} ? Job::lines_of $job->{log} : ();

	$job->{output} = \@output;
	$job->{bailed} = any { /^Bail out!/ } @output;
	$job->{skipped} = any { /^1\.\.0 # SKIP/ } @output;
	$job->{fault} = fault $job;
	$job->{left_out} = [];
	if (any { /# SKIP/ } @output) {
		local %ENV = (%ENV, %{ $job->{variables} });
		open my $skips, '-|', 'tests/skips', $job->{log} or die "cannot run tests/skips: $!\n";
		$job->{left_out} = [<$skips>];
		close $skips or $job->{fault} //= 'it has skipped a check';
	}
	$job->{passed} = !$job->{fault};
}

# Returns each failed check with the lines after it, or else the end of the output.
sub evidence {
	my ($job) = @_;
	my ($is_failure, @lines);
	for (@{ $job->{output} }) {
		$is_failure = /^not/ if /^(not )?ok\b/;
		push @lines, $_ if $is_failure;
	}
	@lines = head $FAILURE_LINES_MAX, @lines;
	push @lines, tail $LAST_LINES, @{ $job->{output} } if !@lines || $job->{bailed} && !$is_failure;
	return @lines;
}

sub print_result {
	my ($job, $with_comments) = @_;
	my ($result, @lines) = $job->{skipped} ? 'skipped' : 'passed';

	($result, @lines) = ('FAILED', evidence $job) if $job->{fault};
	# An uncontained test prints its findings before its only check.
	@lines = grep { !/^(ok |1\.\.)/ } @{ $job->{output} } if $with_comments || $job->{fault} && $job->{uncontained};
	@lines = @{ $job->{output} } if $ENV{SHOW};
	push @lines, tail $LAST_LINES, Job::lines_of "$job->{log}.err" if $job->{fault} && -e "$job->{log}.err";
	push @lines, "$job->{fault}; the output is in $job->{log}" if $job->{fault};
	printf "%-7s %s (%.0f s, %.0f s of CPU)\n", $result, @$job{qw(name took_s cpu_s)};
	print map { '    ' . s/\n?\z/\n/r } @lines;
}

1;
