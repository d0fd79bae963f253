# Runs tasks in one process for each copy of the tree, and keeps their results in files.
package Workers;
use strict;
use warnings;
use Digest::SHA 'sha1_hex';
use Fcntl ':flock';
use File::Path qw(make_path remove_tree);
use File::Spec;
use Files;
use Job;
use POSIX ();
use Tree;

my (@trees, $results, $lock, @pids);

sub is_test { return $_[0] =~ m{^tests/(unit/[^/]+/[^/]+\.c|.*\.t)$} }

# Returns the first copy. The stored results are deleted if a file has changed that is neither a test nor a document.
sub begin {
	my ($count) = @_;
	my $state = File::Spec->rel2abs(Job::build . '/mutants');
	my %sources = map { $_ => contents $_ } Tree::files_in '.';

	make_path $state;
	open $lock, '>>', "$state/lock" or die "cannot write $state/lock: $!\n";
	flock $lock, LOCK_EX | LOCK_NB or die "cannot use $state: another run uses it; wait for its end\n";
	$results = "$state/results/" . sha1_hex map { $_, $sources{$_} } grep { !is_test($_) && !/\.md$/ } sort keys %sources;
	remove_tree "$state/results" unless -d $results;
	@trees = map { Tree->new("$state/tree-$_", \%sources) } 1 .. $count;
	return $trees[0];
}

# A result belongs to a list of words. A test among them stands for its name and its text.
sub path_of {
	return "$results/" . sha1_hex join "\0", map { ref ? ($_->{file}, $trees[0]{sources}{ $_->{file} }) : $_ } @_;
}

# Returns undef if there is no result.
sub recall { return contents path_of @_ }

sub remember {
	my ($key, $result) = @_;
	store path_of(@$key), $result;
	return $result;
}

sub work {
	my ($tree, $queue, $function, $tasks) = @_;

	@pids = ();
	while (sysread $queue, my $index, 4) {
		$function->($tree, $tasks->[ unpack 'N', $index ]);
	}
	$tree->change;
}

# Calls $function with a tree and a task, once for each task.
sub share {
	my ($function, @tasks) = @_;

	return unless @tasks;
	pipe my $queue, my $feed or die "cannot create a pipe: $!\n";
	for my $tree (@trees) {
		my $pid = fork // die "cannot start a worker: $!\n";
		push @pids, $pid and next if $pid;
		close $feed;
		my $has_ended = eval { work $tree, $queue, $function, \@tasks; 1 };
		print STDERR "tests/mutants: $@" unless $has_ended;
		POSIX::_exit($has_ended ? 0 : 1);
	}
	close $queue;
	syswrite $feed, pack 'N', $_ for 0 .. $#tasks;
	close $feed;
	while (@pids) {
		my $pid = wait;
		@pids = grep { $_ != $pid } @pids;
		die "cannot continue: a worker has failed\n" if $?;
	}
}

# Ends the workers and the commands of this process.
sub stop {
	kill 'TERM', @pids;
	waitpid $_, 0 for splice @pids;
	Tree::stop;
}

1;
