# Finds the tests of the gate that may reach a file, and divides them into rounds, with the likely and quick ones first.
package Candidates;
use strict;
use warnings;
use File::Basename 'basename';
use Files;
use List::Util 'any';
use Sample;
use Selections;

our @ROUNDS = (
	'the C tests that name the file or its functions',
	'the other quick C tests',
	'the slow C tests, and the scripts that are named like the file or its folder',
	'the other tests of the programs that contain the file',
	'the rest of the gate',
);
my ($NAMING, $QUICK, $RELATED, $OF_PROGRAMS, $REST) = 0 .. $#ROUNDS;
my $QUICK_S = 5;

sub object_of { return 'build/' . $_[0] =~ s/\.c$/.o/r }

# Returns { name => nm's letter } for what an object or a program exports.
sub symbols {
	return { map { (split)[ 0, 1 ] } output_of qw(nm --portability --extern-only --defined-only), @_ };
}

# Returns the folders of the tests for the programs that contain a C file.
sub folders {
	my ($tree, $file, $symbols) = @_;
	my ($top) = $file =~ m{^([^/]+)};

	return $top if $top ne 'lib';
	$tree->{programs} //= do {
		$tree->must_make('all');
		+{ map { basename($_) => symbols $_ } grep { -B } glob "$tree->{path}/build/bin/*" };
	};
	return 'libployz', grep { my $program = $tree->{programs}{$_}; any { $program->{$_} } keys %$symbols } keys %{ $tree->{programs} };
}

sub words {
	my ($path) = @_;
	return map { s/s$//r } $path =~ s/\.\w+$//r =~ /\w+/g;
}

sub round_of {
	my ($test, $text, $unit) = @_;
	my ($folder, $name) = $test->{file} =~ m{^tests/(?:unit|program)/([^/]+)/(.*)} or return $REST;
	my $is_linked = any { $_ eq $folder } @{ $unit->{folders} };
	my $is_own = $folder eq $unit->{folders}[0];
	my %is_word = map { $_ => 1 } words $unit->{file} =~ s{^[^/]+/}{}r;
	my $is_named_alike = $is_linked && any { $is_word{$_} } words $name;

	if ($name =~ /\.t$/) {
		return $RELATED if $is_named_alike;
		return $is_linked ? $OF_PROGRAMS : $REST;
	}
	my $uses_symbol = ($is_own || $unit->{file} =~ m{^lib/}) && any { $unit->{symbols}{$_} } $text =~ /\w+/g;
	return unless $is_linked || $uses_symbol;
	return $is_own || $uses_symbol ? $RELATED : $OF_PROGRAMS if $test->{seconds} > $QUICK_S;
	return $uses_symbol || $is_named_alike ? $NAMING : $QUICK;
}

# Returns { file, symbols, folders, rounds => [[test…]…] } for a C file. $extent is `c`, `usual` or `all`.
#
# The tests of tests/tree never count, because they read the sources. A pure file usually gets no round after $RELATED,
# because it must have a table test.
sub of {
	my ($tree, $file, $extent) = @_;
	my $unit = { file => $file, rounds => [ map { [] } @ROUNDS ] };
	my $last = Sample::mark_of($file) ? $RELATED : $OF_PROGRAMS;

	$tree->must_make(object_of $file);
	$unit->{symbols} = symbols "$tree->{path}/" . object_of $file;
	delete $unit->{symbols}{main};
	$unit->{folders} = [ folders $tree, $file, $unit->{symbols} ];
	$tree->{gate} //= [ grep { $_->{file} !~ m{^tests/tree/} && $tree->{sources}{ $_->{file} } } Selections::jobs 'gate' ];
	for my $test (@{ $tree->{gate} }) {
		my $round = round_of($test, $tree->{sources}{ $test->{file} }, $unit) // next;
		next if $extent eq 'c' && $test->{file} !~ /\.c$/ || $extent ne 'all' && $round > $last;
		push @{ $unit->{rounds}[$round] }, $test;
	}
	return $unit;
}

1;
