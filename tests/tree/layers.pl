# Prints each place where the product breaks a rule of its layout, and exits with 1 if there is one. Run it at the top of
# the tree; tests/tree/layers.t has the table.
#
#   perl layers.pl TABLE BUILD
#
# - A file refers to no symbol of a higher layer, and includes no header of a higher folder. The headers at the top of a
#   program are open to its folders, because they have the program's struct.
# - Each folder has a header DIR/DIR.h. Its first comment has a sentence "It may use NAME/ and NAME/." The folder refers to
#   no other folder.
# - A file uses no symbol and no header of a group that is independent of its own, and defines no forbidden symbol.
# - A file that is marked pure, in its first comment, in that of its own header or in its section mark, refers to no
#   symbol of the bus, the engine, a timer or the log.
# - Files do not refer to each other in a cycle, unless the table lists exactly that set of files.
# - Headers and the list of exceptions keep the limits below.
use strict;
use warnings;

use File::Find qw(find);

my $HEADER_LINES_MAX = 450;
my $EXCEPTIONS_MAX = 10;

my ($table, $build) = @ARGV;
my (%rank, @groups, @forbidden, @one_header, @impure, %exception, %listed_cycle, @findings);

sub slurp {
	my ($name) = @_;
	open my $file, '<', $name or die "cannot read $name: $!\n";
	local $/;
	return scalar <$file>;
}

sub folder_of { return $_[0] =~ s{[^/]*$}{}r }
sub top_of { return $_[0] =~ s{/.*}{/}r }
sub layer_of { return exists $rank{ $_[0] } ? $_[0] : folder_of($_[0]) }
sub enclosing { my $path = shift; return (grep { index($path, $_) == 0 } @_)[0] }
sub unit_of { return enclosing($_[0], @one_header) // folder_of($_[0]) }
sub pattern_of { return '^' . (quotemeta($_[0]) =~ s/\\\*/.*/gr) . '$' }
sub header_of { return unit_of($_[0]) =~ s{([^/]*)/$}{$1/$1.h}r }
sub first_comment { return -e $_[0] && slurp($_[0]) =~ m{\A/\*(.*?)\*/}s ? $1 =~ s/\s*\n \*\s*/ /gr : '' }

sub read_table {
	for (split /\n/, slurp($table)) {
		my ($kind, @words) = split;
		if ($kind eq 'layers') {
			my $first = keys %rank;
			@rank{@words} = $first .. $first + $#words;
		} elsif ($kind eq 'independent') {
			push @groups, @words;
		} elsif ($kind eq 'forbid' && @words == 2) {
			push @forbidden, [$words[0], pattern_of($words[1])];
		} elsif ($kind eq 'cycle') {
			my $folder = shift @words;
			$listed_cycle{ join ' ', sort map {"$folder$_"} @words } = 1;
		} elsif ($kind eq 'one-header') {
			push @one_header, @words;
		} elsif ($kind eq 'impure') {
			my $what = shift @words;
			push @findings, map { "$table: no file matches $_" } grep { m{/} && !grep { -e } glob } @words;
			push @impure, map { [$what, pattern_of($_)] } @words;
		} elsif ($kind eq 'except' && @words > 2) {
			$exception{"@words[0, 1]"} = 0;
		} else {
			die "cannot read $table: invalid line: $_\n";
		}
	}
	push @findings, "$table: has more than $EXCEPTIONS_MAX exceptions" if keys %exception > $EXCEPTIONS_MAX;
}

# Returns two tables: the file that defines each "TOP/ SYMBOL", and the undefined symbols of each file.
sub read_symbols {
	my (%definer, %needs);

	open my $nm, '-|', qw(nm --print-file-name --extern-only --portability), map { "$build/" . s/c$/o/r } @_
		or die "cannot run nm: $!\n";
	while (<$nm>) {
		my ($stem, $symbol, $type) = m{^\Q$build\E/(.*)\.o: (\S+) (\S)} or die "cannot read the output of nm: $_";
		if ($type eq 'U') {
			push @{ $needs{"$stem.c"} }, $symbol;
		} else {
			$definer{ top_of($stem) . " $symbol" } = "$stem.c";
		}
	}
	close $nm or die "cannot read the objects in $build; run make\n";
	return \%definer, \%needs;
}

sub is_higher {
	my ($target, $file) = @_;
	return top_of($target) ne 'lib/' if top_of($target) ne top_of($file);
	return $rank{ layer_of($target) } > $rank{ layer_of($file) };
}

# Returns why the file must not use the target, or undef.
sub barrier {
	my ($target, $file) = @_;
	my ($theirs, $ours) = map { scalar enclosing($_, @groups) } $target, $file;
	return "is in the independent group $theirs" if $theirs && $ours && $theirs ne $ours;
	return is_higher($target, $file) ? 'is in the higher layer ' . layer_of($target) : undef;
}

# Returns the names in the header's sentence as a set, or undef if it has no such sentence.
sub usable_from {
	my ($folder) = @_;
	my ($sentence) = first_comment(header_of($folder)) =~ /It may use (.*?)(?:\.\s|\.$)/ or return;
	return { map { $_ => 1 } $sentence =~ m{(\w+/)}g };
}

sub is_pure {
	my ($file, $headers) = @_;
	my $name = $file =~ s{.*/}{}r;
	return first_comment($file) =~ /\(pure(?: decision)?\)/ || $headers =~ m{^/\* --- \Q$name\E\W[^\n]*\bpure\b}m
		|| first_comment($file =~ s/c$/h/r) =~ /\(pure(?: decision)?\)/;
}

sub report_reference {
	my ($file, $symbol, $text) = @_;
	return $exception{"$file $symbol"}++ if exists $exception{"$file $symbol"};
	push @findings, "$file: $symbol $text";
}

sub check_reference {
	my ($file, $symbol, $target, $usable) = @_;
	my $folder = unit_of($file);
	my ($name) = top_of($target) eq top_of($file) ? unit_of($target) =~ m{(\w+/)$} : top_of($target);

	if (my $barrier = barrier($target, $file)) {
		report_reference($file, $symbol, $barrier);
	} elsif (unit_of($target) ne $folder && $folder ne top_of($file) && !$usable->{$name}) {
		report_reference($file, $symbol, 'is in ' . folder_of($target) . ', which ' . header_of($folder) . ' does not name');
	}
}

sub check_purity {
	my ($file, $symbol, $target) = @_;
	my ($row) = grep { ($target // $symbol) =~ $_->[1] } @impure;
	report_reference($file, $symbol, "uses the $row->[0], but the file is marked pure") if $row;
}

sub check_includes {
	my ($file) = @_;

	for my $header (slurp($file) =~ /^#include "(.*)"/mg) {
		push @findings, "$file: $header is not a path from the top of the tree" if $header =~ m{(^|/)\.\./};
		next if folder_of($header) eq top_of($header) && grep { top_of($header) eq $_ } top_of($file), 'lib/';
		next unless exists $rank{ layer_of($header) };
		my $barrier = barrier($header, $file) or next;
		report_reference($file, $header, $barrier);
	}
}

sub check_folder {
	my ($folder, $symbols, @files) = @_;
	my ($definer, $needs) = @$symbols;
	my $usable = usable_from($folder);
	my $headers = join '', map { slurp($_) } grep { /\.h$/ } @files;

	push @findings, "$folder: has no header " . header_of($folder) . ' whose first comment has "It may use"' unless $usable;
	for my $file (@files) {
		my $lines = slurp($file) =~ tr/\n//;
		my $pure = $file =~ /\.c$/ && is_pure($file, $headers);

		push @findings, "$file: has $lines lines; at most $HEADER_LINES_MAX are allowed"
			if $file =~ /\.h$/ && $lines > $HEADER_LINES_MAX;
		check_includes($file);
		for my $symbol (@{ $needs->{$file} }) {
			my $target = $definer->{ top_of($file) . " $symbol" } // $definer->{"lib/ $symbol"};
			check_reference($file, $symbol, $target, $usable) if $target && $usable;
			check_purity($file, $symbol, $target) if $pure;
		}
	}
}

sub check_definitions {
	my ($definer) = @_;

	while (my ($key, $file) = each %$definer) {
		my $symbol = $key =~ s/.* //r;
		push @findings, map {"$file: defines $symbol, which does not belong in $_->[0]"}
			grep { enclosing($file, $_->[0]) && $symbol =~ $_->[1] } @forbidden;
	}
}

# Returns the set of the files that a file uses, directly or through others.
sub reachable {
	my ($uses, @pending) = @_;
	my %seen;
	push @pending, grep { !$seen{$_}++ } keys %{ $uses->{ pop @pending } // {} } while @pending;
	return \%seen;
}

# Considers only the references within a layer, because a cycle through several layers has a reference to a higher one.
sub check_cycles {
	my ($definer, $needs) = @_;
	my (%uses, %found);

	for my $file (keys %$needs) {
		my @targets = map { $definer->{ top_of($file) . " $_" } // () } @{ $needs->{$file} };
		$uses{$file}{$_} = 1 for grep { layer_of($_) eq layer_of($file) } @targets;
	}
	my %reach = map { $_ => reachable(\%uses, $_) } keys %uses;
	for my $file (grep { $reach{$_}{$_} } keys %uses) {
		$found{ join ' ', sort grep { $reach{$_}{$file} } keys %{ $reach{$file} } } = 1;
	}
	push @findings, map {"$_: these files form a cycle"} grep { !$listed_cycle{$_} } keys %found;
	push @findings, map {"$_: the listed cycle does not exist"} grep { !$found{$_} } keys %listed_cycle;
}

read_table();
my (%tops, %files_of);
$tops{ top_of($_) } = 1 for keys %rank;
find({ no_chdir => 1, wanted => sub {
	return unless /\.[ch]$/ && $_ ne 'lib/ployz.h';
	return push @findings, "$_: is in no layer of the table" unless exists $rank{ layer_of($_) };
	push @{ $files_of{ folder_of($_) } }, $_;
} }, map { s{/$}{}r } keys %tops);

my @symbols = read_symbols(grep { /\.c$/ } map {@$_} values %files_of);
check_folder($_, \@symbols, @{ $files_of{$_} }) for keys %files_of;
check_definitions($symbols[0]);
check_cycles(@symbols);
push @findings, map { s/ (.*)/: the exception for $1 is not needed/r } grep { !$exception{$_} } keys %exception;
print "$_\n" for sort @findings;
exit(@findings ? 1 : 0);
