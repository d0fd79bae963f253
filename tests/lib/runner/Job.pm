# A job is one test file with the variables that it gets. This module makes jobs from the files' header lines, which
# tests/README.md describes.
package Job;
use strict;
use warnings;
use File::Find 'find';
use List::Util 'max';

my $LIMIT_MIN_S = 600;
my $LIMIT_FACTOR = 6;

sub build { return $ENV{BUILD} || 'build' }

sub lines_of {
	my ($file) = @_;
	open my $in, '<', $file or die "cannot read $file: $!\n";
	return <$in>;
}

# Returns every test of the tree. The fuzz targets are not tests; fuzz.t runs them.
sub all_files {
	my @files = grep { !m{^tests/unit/fuzz/} } glob 'tests/unit/*/*.c';
	find({ no_chdir => 1, wanted => sub { push @files, $_ if /\.t$/ } }, 'tests');
	return sort @files;
}

# Only a script of the tree must have a header line. A C test without one is a short test of the gate.
sub read_header {
	my ($file) = @_;
	my ($line) = map { m{^(?:#| \*) test: (.*?)(?: \*/)?$} } lines_of $file;
	die "cannot schedule $file: it has no header line; add one such as `# test: gate, 5 s`\n"
		if !defined $line && $file =~ m{^tests/.*\.t$};

	my ($first, @clauses) = split /; /, $line // 'gate, 1 s';
	my %header = (needs => '');
	@header{qw(suite seconds)} = $first =~ /^(gate|long|soak), ([1-9]\d*) s$/
		or die "cannot read the header line of $file: it begins with '$first'; write `gate|long|soak, SECONDS s`\n";
	for (@clauses) {
		/^(needs|alone|background|uncontained): (.+)/
			or die "cannot read the header line of $file: '$_' is unknown; tests/README.md lists the parts\n";
		$header{$1} = $2;
	}
	die "cannot read the header line of $file: it has both `alone` and `background`; remove one\n"
		if $header{alone} && $header{background};
	return %header;
}

sub new {
	my ($file, %variables) = @_;
	my $job = { read_header($file), file => $file, variables => \%variables, command => [$file] };

	$job->{name} = join ' ', $file, map { "$_=$variables{$_}" } sort keys %variables;
	$job->{needs} = [ 'programs', split ' ', $job->{needs} ];
	$job->{limit_s} = max $LIMIT_MIN_S, $LIMIT_FACTOR * $job->{seconds};
	$job->{is_cluster} = $file =~ m{^tests/(cluster|hosts|release|soak)/};
	if ($file =~ /^(.*)\.c$/) {
		$job->{command} = [ build() . "/$1" ];
		push @{ $job->{needs} }, 'c-tests';
	}
	return $job;
}

sub is_selected {
	my ($word, $list) = @_;
	return !$list || grep { $_ eq $word } split ' ', $list;
}

# A test in tests/release has one job for each commit that it applies to. COMMITS and PARTS select some.
sub for_releases {
	my ($file, $part) = @_;
	my @jobs;
	for (grep { /^\w/ } lines_of 'tests/release/commits') {
		my ($commit, $parts) = split ' ', $_, 2;
		next unless is_selected($part, $parts) && is_selected($part, $ENV{PARTS}) && is_selected($commit, $ENV{COMMITS});
		my $job = new($file, COMMIT => $commit);
		$job->{command} = [ 'tests/release/part', $commit, $part ];
		push @{ $job->{needs} }, "release-$commit";
		push @jobs, $job;
	}
	return @jobs;
}

sub for_file {
	my ($file, %variables) = @_;
	my ($part) = $file =~ m{^tests/release/(\w+)\.t$};
	return $part ? for_releases($file, $part) : new($file, %variables);
}

1;
