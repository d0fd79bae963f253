# The last lines of the selections. Each function gets the finished jobs, and returns whether their totals are acceptable,
# followed by the lines to print. The failure of a job fails the run in any case.
package Totals;
use strict;
use warnings;
use List::Util qw(max min sum0 uniq);

my $ATTEMPTS_MIN = 300;

sub matches {
	my ($pattern, @jobs) = @_;
	return map { /$pattern/ } map { @{ $_->{output} } } @jobs;
}

sub count { return scalar(() = matches @_) }

# A job that has failed without a failed check, as by ending early, counts once.
sub failures {
	return sum0 map { count(qr/^not ok /, $_) || ($_->{passed} ? 0 : 1) } @_;
}

sub checks { return count(qr/^ok (?!.*# SKIP)/, @_) + failures @_ }

# Tests report numbers in comments of the forms `# KEY=N`, `# count KEY=N` and `# figure KEY=N`.
sub reported {
	my ($key, @jobs) = @_;
	return matches qr/^# *(?:count |figure )?$key=([\d.]+)/, @jobs;
}

sub figure { return (reported @_)[-1] // 'none' }

# Returns the function for a test that prints its totals itself.
sub own {
	my ($label) = @_;
	return sub {
		my $line = (matches qr/^(?:# *)?($label: [a-z_]+=.*)/, @_)[-1];
		return defined $line, $line // "$label: the test has ended without its totals";
	};
}

sub cases {
	my ($label, $key) = (@_, 'violations');
	return sub { return checks(@_) > 0, sprintf "$label: cases=%d $key=%d", checks(@_), failures @_ };
}

# The tests of ployz-volume alone are not part of these totals.
sub volumes { return cases('volumes')->(grep { $_->{file} !~ m{/(trees|old-rsync)\.t$} } @_) }

sub alike {
	my ($is_good, $line) = own('alike')->(@_);
	return $is_good, matches(qr/^(\S+: the plan refuses it|projects: compared=.*)/, @_), $line;
}

sub compose {
	my ($is_good, $line) = cases('compose')->(grep { $_->{file} =~ m{/compose/} } @_);
	my ($is_alike, @alike) = alike @_;
	return $is_good && $is_alike, $line, matches(qr/^(versus: .*)/, @_), @alike;
}

sub quorum {
	return checks(@_) > 0, sprintf 'quorum: cases=%d lost=%d violations=%d', checks(@_), sum0(reported 'lost', @_), failures @_;
}

sub offsite {
	return checks(@_) > 0, sprintf 'offsite: cases=%d violations=%d restore_commands=%d lost=%d', checks(@_), failures(@_),
		max(0, reported 'restore_commands', @_), sum0 reported 'lost', @_;
}

sub edge {
	return checks(@_) > 0, sprintf 'edge: cases=%d failed=%d failed_requests=%d', checks(@_), failures(@_),
		sum0 reported 'failed_requests', @_;
}

sub agents {
	my @figures = map { figure $_, @_ } qw(tools calls describe_kb describe_200_kb);
	my $failed = failures(@_) + grep { $_ eq 'none' } @figures;
	return !$failed, sprintf "agents: tools=%s calls=%s failed=$failed describe_kb=%s describe_200_kb=%s", @figures;
}

sub ui {
	my $draw_ms = figure 'draw_ms', @_;
	return $draw_ms ne 'none', sprintf "ui: views=%s checks=%d failed=%d draw_ms=$draw_ms", figure('views', @_), checks(@_),
		failures @_;
}

sub install {
	return 1, sprintf 'install: systems=%d commands=%d failed=%d', (map { sum0 reported $_, @_ } qw(systems commands)), failures @_;
}

# The counts of faults are those of the worst release of Debian, because each release gets the same faults.
sub lab {
	my @jobs = @_;
	my %jobs_of;
	push @{ $jobs_of{ $_->{variables}{LAB_RELEASE} // '' } }, $_ for @jobs;
	my @totals = map { "$_=" . sum0 reported $_, @jobs } qw(boots reboots);
	for my $key (qw(faults_planted named cured)) {
		push @totals, "$key=" . min map { sum0 reported $key, @$_ } values %jobs_of;
	}
	return 1, "lab: @totals";
}

sub release {
	my $commits = uniq map { $_->{variables}{COMMIT} } @_;
	return checks(@_) > 0, matches(qr/^# (corrected: .*)/, @_), sprintf "release: commits=$commits checks=%d broken=%d",
		checks(@_), failures @_;
}

# An attempt is a check named `refused: WHAT (PROTECTION)`, or `held: WHAT (PROTECTION)` if the attack must not affect other
# users. It counts once, and as successful if it has failed in any test.
sub hostile {
	my (@attempts, %outcome, @idle);
	for my $job (@_) {
		my $before = @attempts;
		for (grep { !/ # SKIP/ } @{ $job->{output} }) {
			my ($not, $outcome, $what, $protection) = /^(not )?ok \d+ - (refused|held): (.*) \((.*)\)$/ or next;
			push @attempts, my $attempt = "$job->{attacker} | $what | $protection";
			$outcome{$attempt} //= $outcome;
			$outcome{$attempt} = 'SUCCEEDED' if $not;
		}
		push @idle, "hostile: $job->{name} tried nothing" if @attempts == $before;
	}
	@attempts = uniq @attempts;
	my $succeeded = grep { $_ eq 'SUCCEEDED' } values %outcome;
	return !@idle && !$succeeded && @attempts >= $ATTEMPTS_MIN, (map { "$_ | $outcome{$_}" } @attempts), @idle,
		'hostile: attempts=' . @attempts . " succeeded=$succeeded";
}

1;
