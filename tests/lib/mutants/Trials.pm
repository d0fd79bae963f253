# Gives each mutant its verdict. In each round, the candidate tests first run once with marks, which shows whether they pass
# and what they reach. Each mutant that is still undetected then gets the tests that reach its place.
package Trials;
use strict;
use warnings;
use Candidates;
use Digest::SHA 'sha1_hex';
use Files;
use List::Util qw(any first uniq);
use Marks;
use Sample;
use Workers;

# The usual time of all tests that one mutant gets in a round, unless the extent is `all`. The first test always runs.
my $BUDGET_S = 120;
# A test has not ended if it takes so many seconds more than a multiple of its time without a mutant.
my $LIMIT_EXTRA_S = 15;
my $LIMIT_FACTOR = 4;
my $MUTATED_TABLE = 'build/mutated.def';

my ($extent, %units, %detections, %original_code, %is_reported);

# --- the C files that a mutant changes

# A table is mutated for the C files that include it themselves, because a header would have most of the tree rebuilt.
sub c_files_of {
	my ($file) = @_;
	return $file if $file =~ /\.c$/;
	return grep { /\.c$/ && contents($_) =~ /^#include "\Q$file\E"/m } Sample::product_files;
}

sub texts_of {
	my ($tree, $mutant) = @_;
	return $mutant->{file} => $mutant->{text} if $mutant->{file} =~ /\.c$/;
	return $MUTATED_TABLE => $mutant->{text},
		map { $_ => $tree->{sources}{$_} =~ s/^#include "\Q$mutant->{file}\E"/#include "$MUTATED_TABLE"/mgr } @{ $mutant->{c_files} };
}

# Returns a digest of the objects, or undef if they do not compile. They have no debug information, which would always differ.
sub object_code {
	my ($tree, @c_files) = @_;
	my @objects = map { Candidates::object_of $_ } @c_files;

	unlink map { "$tree->{path}/$_" } @objects;
	return $tree->make('CFLAGS=-O2', @objects) ? sha1_hex map { contents "$tree->{path}/$_" } @objects : undef;
}

# Returns whether the mutant compiles to other code than the original.
sub counts {
	my ($tree, $mutant) = @_;
	my $original = $original_code{ $mutant->{file} } //= do { $tree->change; object_code $tree, @{ $mutant->{c_files} } };

	$tree->change(texts_of $tree, $mutant);
	return (object_code($tree, @{ $mutant->{c_files} }) // $original) ne $original ? 1 : 0;
}

# --- what a test reaches

sub run_marked {
	my ($tree, $test, @files) = @_;
	my %path = map { $_ => "$tree->{path}/build/marks/$_" } @files;

	$tree->change(map { $_ => Marks::insert $tree->{sources}{$_}, $units{$_}{marks}, $path{$_} } @files);
	store $path{$_}, "\0" x (1 + @{ $units{$_}{marks} }) for @files;
	# Some tests run programs as other users.
	chmod 0666, values %path;
	if (!$tree->make($tree->targets_of($test))) {
		$tree->must_make(map { Candidates::object_of $_ } @files);
		Workers::remember [ 'unchanged', $test ], '0 it cannot be built';
	} else {
		my ($fault, $took_s) = $tree->run($test, $test->{limit_s});
		Workers::remember [ 'unchanged', $test ], "$took_s $fault";
	}
	Workers::remember [ 'marks', $test, $_ ], contents $path{$_} for @files;
}

# Returns the time of a test without a mutant, and why it has failed.
sub unchanged { return split / /, Workers::recall('unchanged', @_), 2 }

# A test that has failed in an earlier run is run again, because a busy machine may have been the cause.
sub find_reach {
	my ($round, @files) = @_;
	my @due;

	for my $file (@files) {
		push @due, grep { !defined Workers::recall('marks', $_, $file) || (unchanged $_)[1] && !$is_reported{$_} }
			@{ $units{$file}{rounds}[$round] };
	}
	@due = sort { $b->{seconds} <=> $a->{seconds} } uniq @due;
	printf "running %d tests without a mutant: %s\n", scalar @due, $Candidates::ROUNDS[$round] if @due;
	Workers::share sub { run_marked @_, @files }, @due;
	for my $test (grep { (unchanged $_)[1] && !$is_reported{$_}++ } @due) {
		print "$test->{file} is left out, because it fails without a mutant: ", (unchanged $test)[1], "\n";
	}
}

# Data outside the functions counts as reached with any function of its file. If the file exports data, every program that
# contains the file may read it.
sub reaches {
	my ($test, $mutant, $file) = @_;
	my $bytes = Workers::recall 'marks', $test, $file;
	my $byte = $file eq $mutant->{file} ? Marks::byte_at $units{$file}{marks}, $mutant->{position} : undef;

	$byte //= $Marks::STARTED if any { $_ ne 'T' } values %{ $units{$file}{symbols} };
	return (defined $byte ? substr $bytes, $byte, 1 : substr $bytes, $Marks::STARTED + 1) =~ /\x01/;
}

# Returns the tests of a round that pass and reach the mutant, the quickest first.
sub tests_of {
	my ($mutant, $round) = @_;
	my @tests;

	for my $file (@{ $mutant->{c_files} }) {
		push @tests, grep { !(unchanged $_)[1] && reaches $_, $mutant, $file } @{ $units{$file}{rounds}[$round] };
	}
	return sort { (unchanged $a)[0] <=> (unchanged $b)[0] } uniq @tests;
}

sub within_budget {
	my @tests = @_;
	my $total_s = 0;
	return grep { ($total_s += (unchanged $_)[0]) <= $BUDGET_S || $_ == $tests[0] || $extent eq 'all' } @tests;
}

# --- the verdicts

# Returns why the test fails, or ''. A script or a slow test must fail twice, because a busy machine can fail it too.
sub run_mutated {
	my ($tree, $mutant, $test) = @_;
	my ($usual_s) = unchanged $test;
	my $limit_s = $LIMIT_EXTRA_S + $LIMIT_FACTOR * $usual_s;

	$tree->change(texts_of $tree, $mutant);
	$tree->must_make($tree->targets_of($test));
	my ($fault) = $tree->run($test, $limit_s);
	($fault) = $tree->run($test, $limit_s) if $fault && ($test->{file} =~ /\.t$/ || $usual_s > $LIMIT_EXTRA_S);
	return $fault;
}

# Begins with the test that has detected the most mutants of the file.
sub try_mutant {
	my ($tree, $mutant) = @_;
	my $detected = $detections{ $mutant->{file} } //= {};
	my @key = ('counts', $mutant->{id});

	return unless Workers::recall(@key) // Workers::remember \@key, counts $tree, $mutant;
	for my $test (sort { ($detected->{$b} // 0) <=> ($detected->{$a} // 0) } @{ $mutant->{due} }) {
		@key = ('fault', $mutant->{id}, $test);
		my $fault = Workers::recall(@key) // Workers::remember \@key, run_mutated $tree, $mutant, $test;
		next unless $fault;
		$detected->{$test}++;
		print "$mutant->{title}: killed by $test->{file}: $fault\n";
		return;
	}
}

sub detector_of {
	my ($mutant) = @_;
	return first { Workers::recall 'fault', $mutant->{id}, $_ } @{ $mutant->{due} };
}

# Sets `counts` in each mutant, and `killed_by`, or else the tests in `passed` and those over the budget in `not_run`.
sub judge {
	(my $tree, $extent, my @mutants) = @_;
	my %c_files = map { $_ => [ c_files_of $_ ] } uniq map { $_->{file} } @mutants;

	print "$_ is left out, because no C file includes it\n" for grep { !@{ $c_files{$_} } } sort keys %c_files;
	for my $file (uniq map {@$_} values %c_files) {
		$units{$file} = Candidates::of $tree, $file, $extent;
		$units{$file}{marks} = [ Marks::all $tree->{sources}{$file} ];
	}
	@$_{qw(c_files passed not_run)} = ($c_files{ $_->{file} }, [], []) for @mutants;
	my @open = sort { $a->{file} cmp $b->{file} || $a->{line} <=> $b->{line} } grep { @{ $_->{c_files} } } @mutants;
	for my $round (0 .. $#Candidates::ROUNDS) {
		find_reach $round, uniq map { @{ $_->{c_files} } } @open;
		for my $mutant (@open) {
			my @tests = tests_of $mutant, $round;
			$mutant->{due} = [ within_budget @tests ];
			push @{ $mutant->{not_run} }, @tests[ @{ $mutant->{due} } .. $#tests ];
		}
		Workers::share \&try_mutant, grep { !detector_of($_) && (@{ $_->{due} } || $round == 0) } @open;
		for my $mutant (@open) {
			$mutant->{counts} = Workers::recall 'counts', $mutant->{id};
			$mutant->{killed_by} = detector_of $mutant;
			push @{ $mutant->{passed} }, @{ $mutant->{due} };
		}
		@open = grep { $_->{counts} && !$_->{killed_by} } @open;
	}
}

1;
