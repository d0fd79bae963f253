#!/usr/bin/perl
# test: gate, 1 s
# Every verb that `ployzctl help` lists is run by a command in tests/program/transcripts/, and a test runs every transcript.
use strict;
use warnings;
use Test::More;

my $ployzctl = ($ENV{BUILD} // 'build') . '/bin/ployzctl';
my $GLOBAL_OPTION = qr/ (?:--json|(?:--bus|--context|--dir|--machine|-o) \S+)/;

sub slurp {
	open my $in, '<', $_[0] or die "cannot read $_[0]: $!\n";
	local $/;
	return <$in>;
}

open my $help, '-|', $ployzctl, 'help' or die "cannot run $ployzctl: $!\n";
my %verbs = map { /^  ([a-z][a-z-]*(?: [a-z][a-z-]*)?) +[A-Z]/ ? ($1 => 1) : () } <$help>;
cmp_ok(scalar keys %verbs, '>', 100, 'the check finds the verbs');

# Returns the verbs that the commands of a transcript run. A request for a verb's help does not run it.
sub verbs_in {
	my @found;
	for my $command ($_[0] =~ /^\$ (.*(?:\n\t.*)*)/mg) {
		while ($command =~ /\bployzctl$GLOBAL_OPTION* ([a-z][a-z-]*)(?=( [a-z][a-z-]*)?([^|;&]*))/g) {
			my ($first, $second, $rest) = ($1, $2 // '', $3);
			next if $rest =~ / (?:--help|-h)\b/;
			push @found, $verbs{"$first$second"} ? "$first$second" : $first;
		}
	}
	return @found;
}

for (
	[ '$ ployzctl deploy ls shop', 'deploy ls' ],
	[ '$ ployzctl --json --context ./ada migrate shop/db --to two', 'migrate' ],
	[ "\$ ployzctl ps &&\n\tployzctl top", 'ps,top' ],
	[ '$ ployzctl cert ls --help', '' ],
	[ '! run `ployzctl doctor`', '' ],
) {
	is(join(',', verbs_in($_->[0])), $_->[1], 'the check reads ' . $_->[0] =~ s/\s+/ /gr);
}

my @transcripts = glob 'tests/program/transcripts/*.txt';
my %run = map { $_ => 1 } map { verbs_in(slurp($_)) } @transcripts;
is(join(', ', grep { !$run{$_} } sort keys %verbs), '', 'every verb has a transcript');

my %replayed = map { $_ => 1 } map { slurp($_) =~ m{transcript\.pl (tests/program/transcripts/\S+)}g } glob 'tests/program/ployzctl/*.t';
is(join(', ', grep { !$replayed{$_} } @transcripts), '', 'every transcript has a test');
done_testing();
