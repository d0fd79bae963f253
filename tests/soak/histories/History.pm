# The history of the current pattern, its clock, its random choices and its violations.
package History;
use strict;
use warnings;
use Exporter 'import';
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

our @EXPORT = qw(now pause happens note tally violation pick pick_list chance read_file write_file $LIMIT_S);

# For an event that must happen. It is generous, because the machine may be busy.
our $LIMIT_S = 240;

my ($seed, $began, @lines);

sub now { return clock_gettime(CLOCK_MONOTONIC) }
sub pause { return Time::HiRes::sleep($_[0]) }
sub pick { return $_[ rand @_ ] }
sub pick_list { return @{ pick(@_) } }
sub chance { return rand() < $_[0] }

# Whether the condition holds within that time. The last attempt begins after the deadline.
sub happens {
	my ($seconds, $condition, $interval_s) = @_;
	my $deadline = now() + $seconds;
	while (1) {
		my $is_last = now() >= $deadline;
		return 1 if $condition->();
		return 0 if $is_last;
		pause($interval_s // 0.1);
	}
}

# Returns an empty text for a file that does not exist.
sub read_file {
	my ($file) = @_;
	open my $in, '<', $file or return '';
	local $/;
	return <$in> // '';
}

sub write_file {
	my ($file, @text) = @_;
	open my $out, '>', $file or die "cannot write $file: $!\n";
	print $out @text;
	close $out or die "cannot write $file: $!\n";
}

sub begin {
	($seed, $began, @lines) = ($_[0], now);
}

sub seed { return $seed }

# Adds an event to the history, with the output that belongs to it.
sub note {
	my ($event, $output, $time) = @_;
	$time = ($time // now) - $began;
	push @lines, [ $time, join '', sprintf("  %6.1f  %s\n", $time, $event), map { "          | $_\n" } split /\n/, $output // '' ];
}

sub text {
	return join '', map { $_->[1] } sort { $a->[0] <=> $b->[0] } @lines;
}

sub tally {
	open my $out, '>>', $ENV{TALLY} or die "cannot open $ENV{TALLY}: $!\n";
	print $out "$_[0]\n";
	close $out or die "cannot write $ENV{TALLY}: $!\n";
}

# Ends the pattern.
sub violation {
	my ($kind, $text) = @_;
	note "violation $kind";
	die { kind => $kind, text => $text };
}

1;
