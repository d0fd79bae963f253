# A copy of the tree with its own build directory, in which one worker changes files, builds and runs tests.
package Tree;
use strict;
use warnings;
use File::Find 'find';
use File::Path qw(make_path remove_tree);
use Files;
use Job;
use List::Util 'uniq';
use POSIX 'setsid';
use Time::HiRes 'time';
use Verdict;

# A mutant may allocate in an endless loop.
my $C_TEST_BYTES_MAX = 4 << 30;

my $child;

# Returns the files below a directory, except those of git and of the builds.
sub files_in {
	my ($top) = @_;
	my $build = Job::build;
	my @files;

	find({ no_chdir => 1, wanted => sub {
		my $name = substr "$_/", length "$top/";
		return $File::Find::prune = 1 if $name =~ m{^(\.git|build[^/]*|\Q$build\E)/|(^|/)__pycache__/};
		push @files, $name =~ s{/$}{}r if -f;
	} }, $top);
	return sort @files;
}

# Copies the sources with their times, and the objects of the existing build, so that make has little to do.
sub create {
	my ($path, $sources) = @_;
	my $build = Job::build;

	remove_tree $path, "$path.new";
	make_path "$path.new/build";
	output_of qw(cp -a --parents), @$sources, "$path.new";
	output_of 'find', "$build/", qw[-regextype egrep -regex .*/(mutants|fuzz|releases|trees|deb) -prune -o -name *.[od]],
		qw(-fprintf), "$path.new/build/objects", '%P\n';
	output_of 'sh', '-c', 'tar -C "$1" -cH posix -T "$2/objects" | tar -C "$2" -x', 'sh', $build, "$path.new/build";
	output_of qw(cp -a), "$build/nats", "$path.new/build" if -e "$build/nats";
	rename "$path.new", $path or die "cannot create $path: $!\n";
}

# Returns the copy at an absolute path, with the contents of %$sources. A file that differs gets the current time, so that
# make also replaces the object of a mutant that an interrupted run has left.
sub new {
	my ($class, $path, $sources) = @_;

	create $path, [ sort keys %$sources ] unless -d $path;
	unlink map { "$path/$_" } grep { !exists $sources->{$_} } files_in $path;
	for my $file (keys %$sources) {
		my $copy = contents "$path/$file";
		store "$path/$file", $sources->{$file} unless defined $copy && $copy eq $sources->{$file};
		chmod((stat $file)[2], "$path/$file") if -e $file;
	}
	return bless { path => $path, sources => $sources, changed => {} }, $class;
}

# Gives the files these texts, and restores those of the previous call.
sub change {
	my ($tree, %texts) = @_;

	for my $file (uniq keys %texts, keys %{ $tree->{changed} }) {
		my $text = $texts{$file} // $tree->{sources}{$file} // next;
		store "$tree->{path}/$file", $text if $text ne ($tree->{changed}{$file} // $tree->{sources}{$file} // '');
	}
	$tree->{changed} = \%texts;
}

# Starts a command in its own session, and returns its standard output. Its errors are written to build/errors.
sub start {
	my ($tree, @command) = @_;

	pipe my $output, my $input or die "cannot create a pipe: $!\n";
	$child = fork // die "cannot start $command[0]: $!\n";
	return $output if $child;
	setsid;
	@SIG{qw(INT TERM HUP)} = ('DEFAULT') x 3;
	$ENV{BUILD} = 'build';
	chdir $tree->{path} and open STDIN, '<', '/dev/null' and open STDOUT, '>&', $input and open STDERR, '>', 'build/errors'
		and exec @command;
	POSIX::_exit(127);
}

sub wait_for_child {
	waitpid $child, 0;
	undef $child;
	return $?;
}

# Ends the command that this process runs.
sub stop {
	return unless $child;
	kill '-TERM', $child or kill 'TERM', $child;
	wait_for_child;
}

# Returns whether the targets could be made. Warnings are turned off only for the changed files and their copies in build/next,
# so that ccache has the objects of the others.
sub make {
	my ($tree, @arguments) = @_;
	my @lenient = ('build/next/%.o', map { /^(.*)\.c$/ ? "build/$1.o" : () } keys %{ $tree->{changed} });
	my $output = $tree->start(qw(make -rs BUILD=build), (map { "--eval=$_: WARNINGS :=" } @lenient), @arguments);

	1 while <$output>;
	return wait_for_child == 0;
}

sub must_make {
	my ($tree, @arguments) = @_;
	$tree->make(@arguments) or die "cannot make @arguments in $tree->{path}:\n" . contents "$tree->{path}/build/errors";
}

sub targets_of {
	my ($tree, $test) = @_;
	return 'build/' . $test->{file} =~ s/\.c$//r if $test->{file} =~ /\.c$/;
	my @c_tests = grep { $tree->{sources}{"$_.c"} } $tree->{sources}{ $test->{file} } =~ m{tests/unit/[\w/-]+}g;
	return 'all', 'tools', map { "build/$_" } @c_tests;
}

# Runs a test that is built, up to its first failed check. Returns why it has failed, or '', and its time in seconds.
sub run {
	my ($tree, $test, $limit_s) = @_;
	my @command = $test->{file} =~ /\.c$/ ? ('prlimit', "--data=$C_TEST_BYTES_MAX", '--core=0', $tree->targets_of($test)) : $test->{file};
	my $began = time;
	my $output = $tree->start('tests/contain', int $limit_s, @command);
	my %result = (output => []);

	while (my $line = <$output>) {
		if ($line =~ /^(not ok\b|Bail out!)/) {
			close $output;
			stop;
			return $line =~ s/\n//r, time - $began;
		}
		push @{ $result{output} }, $line if $line =~ /^(ok\b|1\.\.)/;
		$result{skipped} = 1 if $line =~ /^1\.\.0 # SKIP/;
	}
	$result{status} = wait_for_child;
	my $took_s = time - $began;
	return $took_s >= int $limit_s ? 'it does not end' : Verdict::fault(\%result) // '', $took_s;
}

1;
