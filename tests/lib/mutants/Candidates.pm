# Finds the tests of the gate that may reach a file, and divides them into rounds, with the likely and quick ones first.
package Candidates;
use strict;
use warnings;
use Files;
use List::Util qw(any uniq);
use Sample;
use Selections;

our @ROUNDS = (
	'the C tests that name the file or its functions',
	'the quick C tests that name a direct or indirect user of the file',
	'the slow C tests, and the scripts that are named like the file or its folder',
	'the other tests of the programs that contain the file',
	'the rest of the gate',
);
my ($NAMING, $QUICK, $RELATED, $OF_PROGRAMS, $REST) = 0 .. $#ROUNDS;
my $QUICK_S = 5;

my (%exports, %users, %identifiers);

sub object_of { return 'build/' . $_[0] =~ s/\.c$/.o/r }

sub top_of { return $_[0] =~ s{/.*}{}r }

# Reads what the C files export, as { name => nm's letter }, and which files use each name.
sub read_symbols {
	my ($tree, @files) = @_;

	@files = grep { !$exports{$_} } @files or return;
	$exports{$_} = {} for @files;
	$tree->must_make(map { object_of $_ } @files);
	for (output_of qw(env -C), $tree->{path}, qw(nm --portability --extern-only --print-file-name), map { object_of $_ } @files) {
		my ($stem, $name, $letter) = m{^build/(\S+)\.o: (\S+) (\S)} or next;
		if ($letter eq 'U') {
			push @{ $users{$name} }, "$stem.c";
		} else {
			# A C test calls the program's main() by this name.
			$exports{"$stem.c"}{ $name eq 'main' ? 'program_main' : $name } = $letter;
		}
	}
}

# Returns { top folder => { name => 1 } } with the exports of a C file, and of all files that use it directly or indirectly.
sub entrances {
	my ($tree, $file) = @_;
	my $top = top_of $file;
	my (%entrances, %seen);

	read_symbols $tree, grep { /\.c$/ && Sample::is_product($_) && ($top eq 'lib' || top_of($_) eq $top) } keys %{ $tree->{sources} };
	for (my @queue = $file; my $next = shift @queue;) {
		my $from = top_of $next;
		for my $name (keys %{ $exports{$next} }) {
			$entrances{$from}{$name} = 1;
			push @queue, grep { ($from eq 'lib' || top_of($_) eq $from) && !$seen{$_}++ } @{ $users{$name} };
		}
	}
	return \%entrances;
}

# Returns the words of a C test and of the test headers that it includes.
sub identifiers {
	my ($tree, $file) = @_;
	my $text = $tree->{sources}{$file} // '';

	return @{ $identifiers{$file} } if $identifiers{$file};
	$identifiers{$file} = [];
	my @headers = $text =~ m{^#include "(tests/[^"]+)"}mg;
	return @{ $identifiers{$file} = [ uniq $text =~ /\w+/g, map { identifiers($tree, $_) } @headers ] };
}

sub words {
	my ($path) = @_;
	return map { s/s$//r } $path =~ s/\.\w+$//r =~ /\w+/g;
}

# Returns undef for a C test that cannot contain the file.
sub round_of {
	my ($tree, $test, $unit) = @_;
	my ($folder, $name) = $test->{file} =~ m{^tests/(?:unit|program)/([^/]+)/(.*)} or return $REST;
	my ($top, $entrances) = (top_of($unit->{file}), $unit->{entrances});
	my $program = $folder eq 'libployz' ? 'lib' : $folder;
	my %is_word = map { $_ => 1 } words $unit->{file} =~ s{^[^/]+/}{}r;
	my $is_named_alike = $entrances->{$program} && any { $is_word{$_} } words $name;

	if ($name =~ /\.t$/) {
		return $RELATED if $is_named_alike;
		return $entrances->{$program} ? $OF_PROGRAMS : $REST;
	}
	return undef if $top ne 'lib' && $top ne $program;
	my @identifiers = identifiers $tree, $test->{file};
	my $uses_file = any { $unit->{symbols}{$_} } @identifiers;
	return $REST unless $uses_file || $entrances->{$program};
	return $uses_file || $top eq $program ? $RELATED : $OF_PROGRAMS if $test->{seconds} > $QUICK_S;
	return $NAMING if $uses_file || $is_named_alike;
	return (any { $entrances->{$program}{$_} || $entrances->{lib}{$_} } @identifiers) ? $QUICK : $OF_PROGRAMS;
}

# Returns { file, symbols, entrances, rounds => [[test…]…] } for a C file. $extent is `c`, `usual` or `all`.
#
# The tests of tests/tree never count, because they read the sources. A pure file usually gets no round after $RELATED,
# because it must have a table test.
sub of {
	my ($tree, $file, $extent) = @_;
	my $unit = { file => $file, rounds => [ map { [] } @ROUNDS ] };
	my $last = Sample::mark_of($file) ? $RELATED : $OF_PROGRAMS;

	$unit->{entrances} = entrances $tree, $file;
	$unit->{symbols} = $exports{$file};
	$tree->{gate} //= [ grep { $_->{file} !~ m{^tests/tree/} && $tree->{sources}{ $_->{file} } } Selections::jobs 'gate' ];
	for my $test (@{ $tree->{gate} }) {
		my $round = round_of($tree, $test, $unit) // next;
		next if $extent eq 'c' && $test->{file} !~ /\.c$/ || $extent ne 'all' && $round > $last;
		push @{ $unit->{rounds}[$round] }, $test;
	}
	return $unit;
}

1;
