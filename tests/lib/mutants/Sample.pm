# Chooses the files, the lines and the random mutants of a run.
package Sample;
use strict;
use warnings;
use Digest::SHA 'sha1_hex';
use Files;
use List::Util 'any';
use Sites;

sub is_product { return $_[0] =~ /\.(c|def)$/ && $_[0] !~ m{^(tests|examples|build[^/]*)/} }

sub product_files {
	return sort grep { is_product $_ } map { glob "$_.{c,def}" } qw(*/* */*/* */*/*/*);
}

# Returns `pure`, `pure decision` or '', from the first comment of a file.
sub mark_of {
	my ($file) = @_;
	my ($comment) = contents($file) =~ m{\A/\*(.*?)\*/}s or return '';
	return $comment =~ s/[\s*]+/ /gr =~ /\((pure(?: decision)?)\)/ ? $1 : '';
}

sub decisions {
	return grep { mark_of($_) eq 'pure decision' } product_files;
}

# Returns { file => [[first line, last line]…] } for what the work tree has added or changed since a commit.
sub changed_lines {
	my ($commit) = @_;
	my (%ranges, $file);

	for (output_of qw(git diff --no-color --no-ext-diff --no-prefix --find-renames --unified=0 --inter-hunk-context=0), $commit, '--') {
		$file = $1 if /^\+\+\+ (.*)/;
		push @{ $ranges{$file} }, [ $1, $1 + ($2 // 1) - 1 ] if /^@@ \S+ \+(\d+)(?:,(\d+))? @@/;
	}
	$ranges{$_} = [ [ 1, 'inf' ] ] for output_of qw(git ls-files --others --exclude-standard);
	return { map { $_ => $ranges{$_} } grep { is_product $_ } keys %ranges };
}

sub line_at {
	my ($text, $position) = @_;
	return 1 + (substr($text, 0, $position) =~ tr/\n//);
}

sub touches {
	my ($text, $site, $ranges) = @_;
	my ($first, $last) = map { line_at $text, $_ } $site->[1][0], $site->[-1][0] + $site->[-1][1];
	return any { $_->[0] <= $_->[1] && $_->[0] <= $last && $_->[1] >= $first } @$ranges;
}

# Returns the number of the first line that differs, and the differing lines.
sub difference {
	my ($old, $new) = @_;
	my @old = split /\n/, $old, -1;
	my @new = split /\n/, $new, -1;
	my ($first, $last) = (0, $#old);

	$first++ while $first < $last && $old[$first] eq $new[$first];
	$last-- while $last > $first && $old[$last] eq $new[$last];
	return $first + 1, join '', (map { "\t-$old[$_]\n" } $first .. $last), map { "\t+$new[$_]\n" } $first .. $last;
}

# Picks each kind equally often, until a kind has no sites left. $lines is undef, or a result of changed_lines.
sub mutants {
	my ($files, $lines, $count, $seed) = @_;
	my (%by_kind, @chosen, %seen);

	for my $file (@$files) {
		my $text = contents $file;
		my @sites = grep { !$lines || touches $text, $_, $lines->{$file} // [] } Sites::all $text, scalar $file =~ /\.def$/;
		push @{ $by_kind{ $_->[0] } }, [ $file, $text, $_ ] for @sites;
	}
	srand $seed;
	while (@chosen < $count && %by_kind) {
		my $kind = (sort keys %by_kind)[ rand keys %by_kind ];
		my $list = $by_kind{$kind};
		my ($file, $text, $site) = @{ splice @$list, rand @$list, 1 };
		delete $by_kind{$kind} unless @$list;
		my (undef, @edits) = @$site;
		my $mutant = { file => $file, kind => $kind, position => $edits[0][0], text => Sites::edit($text, @edits) };
		$mutant->{id} = sha1_hex $file, $mutant->{text};
		next if $seen{ $mutant->{id} }++;
		@$mutant{qw(line diff)} = difference $text, $mutant->{text};
		$mutant->{title} = "$file:$mutant->{line}: $kind";
		push @chosen, $mutant;
	}
	return @chosen;
}

1;
