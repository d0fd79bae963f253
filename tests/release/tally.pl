#!/usr/bin/perl
# Reads the TAP output of one part, prints its breaks and corrections, and writes `CHECKS BROKEN` to a file.
#
#   tally.pl COMMIT PART EXIT-STATUS FILE
use strict;
use warnings;

my ($commit, $part, $status, $counts) = @ARGV;
my ($checks, $failed, $broken, $planned, $explain) = (0, 0, 0);
my (%reasons, %used, @tail);

open my $corrections, '<', 'tests/release/corrections' or die "cannot read tests/release/corrections: $!\n";
for my $paragraph (do { local $/ = ''; <$corrections> }) {
	my ($reason) = $paragraph =~ /^reason: (.+)/m;
	$reasons{$_} = $reason // die "a correction has no reason: $_\n" for $paragraph =~ /^\Q$commit $part\E: (.+)/mg;
}

sub broken {
	print "broken: $commit $part: $_[0]\n";
	$broken++;
}

while (<STDIN>) {
	chomp;
	push @tail, $_;
	shift @tail if @tail > 20;
	if (my ($not, $name) = /^(not )?ok \d+ - (.*)/) {
		$checks++;
		$failed++ if $not;
		$explain = $not && !$reasons{$name} || $name =~ /# SKIP/;
		broken($name) if $explain;
		print "corrected: $commit $part: $name\n" if $not && $reasons{$name} && !$used{$name}++;
	} elsif (/^1\.\.(\d+)/) {
		$planned = $1;
	} elsif ($explain) {
		print "$_\n";
	}
}
if (!$planned || $planned != $checks || $status && !$failed) {
	broken("the part has not run to its end (exit status $status); its last lines:");
	print "    $_\n" for @tail;
} else {
	broken("tests/release/corrections lists a difference that does not occur: $_") for grep { !$used{$_} } sort keys %reasons;
}
open my $out, '>', $counts or die "cannot write $counts: $!\n";
print $out "$checks $broken\n";
