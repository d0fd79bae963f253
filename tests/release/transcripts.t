#!/usr/bin/perl
# test: long, 960 s
# Replays the transcripts of a release against this tree's ployzctl, with the release's own tests and fakes. Exit codes,
# JSON fields and the fields of requests must stay; text may change.
#
# Each transcript is then replayed with --json added to its commands, first by the release and then by this tree. That
# covers the JSON of the verbs that the transcript shows only as text.
use strict;
use warnings;
use lib 'tests/release';
use File::Temp 'tempdir';
use POSIX ();
use Release;

my $tree = tempdir(CLEANUP => 1);

sub must {
	my ($code, $text) = run(@_);
	die "cannot run @_: $text\n" if $code;
}

# Returns {command, title, lines} for each command of a transcript.
sub commands {
	my ($title, @commands) = ('');
	for ($_[0] =~ /^(.*\n(?:\t.*\n)*)/mg) {
		my $line = s/\n\t*/ /gr =~ s/ $//r;
		$title = $1 if $line =~ /^#+ ?(.*)/;
		push @commands, { command => $1, title => $title, lines => [] } if $line =~ /^\$ (.*)/;
		push @{ $commands[-1]{lines} }, $line if $line =~ /^[>|!\[]/;
	}
	return @commands;
}

# Starts a test of the release with these programs, in a copy of the tree. Returns a function that waits for the test, and
# returns the transcript with the results that they gave.
sub replay {
	my ($test, $file, $transcript, $programs) = @_;
	my $copy = tempdir(CLEANUP => 1);

	must('cp', '-al', "$tree/.", $copy);
	unlink "$copy/$file";
	spew("$copy/$file", $transcript);
	# `next` has the programs of tests/lib/next, which were built with them.
	for my $directory (qw(bin next)) {
		symlink $programs =~ s/bin$/$directory/r, "$copy/build/$directory" or die "cannot link $programs: $!\n";
	}
	my $pid = fork // die "cannot fork: $!\n";
	if (!$pid) {
		my (undef, $tap) = run(qw(tests/contain 0 env -C), $copy, 'UPDATE=1', "BUILD=$copy/build", "HOME=$copy/home",
			$test =~ s/^\Q$tree/$copy/r);
		spew("$copy/tap", $tap);
		POSIX::_exit(0);
	}
	return sub {
		waitpid $pid, 0;
		my ($tap, $count) = (slurp("$copy/tap"), scalar commands($transcript));
		die "cannot replay $file to its end:\n$tap\n" unless $tap =~ /^1\.\.$count$/m;
		return slurp("$copy/$file");
	};
}

sub exit_code {
	return (map({ /^\[(\d+)\]$/ } @{ $_[0]{lines} }), 0)[0];
}

sub output {
	return join '', map { /^\| (.*)/ ? "$1\n" : () } @{ $_[0]{lines} };
}

# Some commands print the exit codes of others.
sub printed_codes {
	return $_[0]{command} =~ /exit_codes|\$\?/ ? join '; ', output($_[0]) =~ /^(exit code \d+.*|\d+)$/mg : '';
}

# Returns the members of JSON text whose values are not sentences, such as `"state":"ready"`.
sub members {
	return grep { !/\.\.\./ } $_[0] =~ /("\w+":(?:"[^"\s]*"|[\w.-]+))/g;
}

# Returns `SUBJECT` and `SUBJECT KEY:VALUE` for the requests to the daemons.
sub requests {
	return map {
		my ($subject, $body) = /^> ([\w.-]+) (\{.*)/;
		$subject && $body !~ /\.\.\./ ? ($subject, map { "$subject $_" } $body =~ /(\w+:(?:"[^"]*"|[\w.\/-]+))/g) : ();
	} @{ $_[0]{lines} };
}

sub missing {
	my ($old, $new) = @_;
	my %seen = map { $_ => 1 } @$new;
	return grep { !$seen{$_}++ } @$old;
}

sub differences {
	my ($old, $new) = @_;
	my @problems;

	for my $codes (\&exit_code, \&printed_codes) {
		my ($was, $is) = map { $codes->($_) } $old, $new;
		push @problems, "the exit code was $was and is $is" if $was ne $is;
	}
	return @problems, lost_fields(output($old), output($new));
}

# The release's own transcript has no values that differ between runs, so they are compared too.
sub value_differences {
	my ($old, $new) = @_;
	return (map { "the output lacks $_" } missing(map { [ members(output($_)) ] } $old, $new)),
		map { "the requests lack $_" } missing(map { [ requests($_) ] } $old, $new);
}

# Adds --json to each command whose output reaches the transcript unfiltered. A command that is interrupted at a certain
# line of its text stays as it is.
sub with_json {
	my ($interrupted, @lines);
	for (split /^/, $_[0]) {
		s/(?<![\w\/"'`])ployzctl (?!(?:--dir \S+ )?dev\b)(?=[^|>)`]*$)/ployzctl --json /g if /^\$ / && !$interrupted && !/--json|-o ?=?(json|wide)|--output/;
		$interrupted = /^\^C/ || $interrupted && !/^\$ /;
		push @lines, $_;
	}
	return join '', @lines;
}

# Leaves out the commands of the sections whose fakes play a version that cannot run beside this tree. Their entries
# and answers stay for the later sections.
sub without_older_versions {
	my $older = qr/^## (?:an older member refuses the|logs from an older agentd|logs --previous)/;
	return join '', map { /$older/ ? s/^(?:[\$>|!\[]|\^C).*\n(?:\t.*\n)*//gmr : $_ } split /^(?=## )/m, $_[0];
}

sub compare {
	my ($file, $old, $new, $recorded) = @_;
	my @new = commands($new);
	for my $was (commands($old)) {
		my $is = shift @new;
		my @problems = differences($was, $is);
		@problems = value_differences($was, $is) if $recorded && !@problems;
		next if !$recorded && $was->{command} !~ /ployzctl --json/;
		check(($file =~ s{.*/}{}r) . ": $was->{title}: `$was->{command}`", @problems) and next;
		print map { "#   $_\n" } 'the release:', @{ $was->{lines} }, 'this tree:', @{ $is->{lines} };
	}
}

must('cp', '-a', "$ENV{RELEASE}/tests", "$ENV{RELEASE}/examples", $tree);
mkdir "$tree/build" and symlink "$ENV{RELEASE}/build/tool", "$tree/build/tool" and symlink "$ENV{BUILD}/nats", "$tree/build/nats"
	or die "cannot prepare $tree: $!\n";
my %tests = map { slurp($_) =~ m{transcript\.pl (tests/\S+\.txt)} ? ($1 => $_) : () } glob "$tree/tests/program/*/*.t";
my @files = map { substr $_, 1 + length $tree } glob "$tree/tests/program/transcripts/*" or die "the release has no transcripts\n";
# features.txt has only clusters with such versions.
for my $file (grep { !m{/features\.txt$} } @files) {
	my $test = $tests{$file} // die "cannot find the test that runs $file\n";
	my $recorded = without_older_versions(slurp("$tree/$file"));
	my $json = with_json($recorded);
	my @with_json = map { replay($test, $file, $json, $_) } $json eq $recorded ? () : ($OLD, $NEW);

	compare($file, $recorded, replay($test, $file, $recorded, $NEW)->(), 1);
	compare($file, (map { $_->() } @with_json), 0) if @with_json;
}
done_testing();
