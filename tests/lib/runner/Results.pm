# Remembers the result of each job, with the files on which it ran. A result is a line in ~/.cache/ployz/results, which all
# clones share.
package Results;
use strict;
use warnings;
use Fcntl qw(:flock F_SETFD);
use File::Path 'make_path';
use File::Temp;
use Job;
use List::Util qw(any first);
use Time::HiRes 'lstat';

my $cache = ($ENV{XDG_CACHE_HOME} || ($ENV{HOME} // (getpwuid $<)[7]) . '/.cache') . '/ployz';
my $results = "$cache/results";
my (%modified, $tree, $head, %tree_of, %commit_of, $lock);

sub git {
	open my $git, '-|', 'git', @_ or die "cannot run git: $!; install it\n";
	chomp(my @lines = <$git>);
	close $git or die "cannot identify the commit: `git @_` has failed; use a clone of the repository\n";
	return @lines;
}

# Untracked files count, because the Makefile finds them. Those at the top, such as the log of this run, do not.
sub source_files {
	return git('ls-files'), grep { m{/} } git qw(ls-files --others --exclude-standard);
}

sub modification_times {
	return map { $_ => (lstat)[9] // 'deleted' } source_files;
}

# Returns git's hash of these files. Results go by it, so they survive a commit of the files and a change of the message.
sub work_tree {
	my $directory = File::Temp->newdir;
	local $ENV{GIT_INDEX_FILE} = "$directory/index";
	git qw(read-tree HEAD);
	git qw(add --update);
	git qw(add --all -- */*);
	return git 'write-tree';
}

sub append {
	open my $out, '>>', $results or die "cannot write $results: $!; set XDG_CACHE_HOME to a writable directory\n";
	print $out @_;
	close $out or die "cannot write $results: $!\n";
}

sub begin {
	%modified = modification_times;
	($tree) = work_tree;
	($head) = git qw(rev-parse HEAD);
	%tree_of = map {split} my @history = git 'log', '--format=%H %T';
	%commit_of = reverse map {split} @history;
	make_path $cache;
	append '';
	append "\n" if any { !/\n/ } Job::lines_of $results;
}

# The tests inherit the lock, so it also lasts if the runner is killed.
sub take_lock {
	open $lock, '<', $results and fcntl $lock, F_SETFD, 0 or die "cannot open $results: $!\n";
	flock $lock, LOCK_EX | LOCK_NB or die "cannot start a test: another run, or a test of one, uses this machine; wait for its end\n";
}

sub edited_file {
	my %now = modification_times;
	return first { ($now{$_} // '') ne ($modified{$_} // '') } keys %now, keys %modified;
}

sub record {
	my ($job) = @_;
	append sprintf "%s %s commit=$head tree=$tree seconds=%d left_out=%d end\n", $job->{name}, $job->{passed} ? 'passed' : 'failed',
		$job->{took_s}, scalar @{ $job->{left_out} };
}

sub state_of {
	my ($result) = @_;
	return 'not_run' unless $result;
	return 'failed' unless $result->{passed};
	return $result->{tree} eq $tree ? 'passed' : 'passed_earlier';
}

# Sets `last` and `state` of each job from its last result on these files, or else on an earlier commit of this branch. Its
# last pass on this machine replaces the header's time. A line that a crash has cut off counts as no result.
sub recall {
	my @jobs = @_;
	my ($number, %here, %earlier, %seconds);
	for (Job::lines_of $results) {
		/^(.+) (passed|failed) commit=(\w+) tree=(\w+) seconds=(\d+) left_out=(\d+) end$/ or next;
		my $result = { passed => $2 eq 'passed', commit => $3, tree => $4, left_out => $6, number => ++$number };
		my $has_failed = $earlier{$1} && !$earlier{$1}{passed};
		$here{$1} = $result if $4 eq $tree;
		# Changes that were never committed end no failure.
		$earlier{$1} = $result if $commit_of{$4} || $tree_of{$3} && !$has_failed;
		$seconds{$1} = $5 if $result->{passed};
	}
	for my $job (@jobs) {
		$job->{last} = $here{ $job->{name} } // $earlier{ $job->{name} };
		$job->{state} = state_of $job->{last};
		$job->{seconds} = $seconds{ $job->{name} } || $job->{seconds};
	}
}

# Returns the jobs that have not passed on these files: the failed ones, those that have never run, and then the stalest.
sub due {
	my %in_state = map { $_ => [] } qw(failed not_run passed_earlier);
	push @{ $in_state{ $_->{state} } }, $_ for @_;
	return @{ $in_state{failed} }, @{ $in_state{not_run} },
		sort { $a->{last}{number} <=> $b->{last}{number} } @{ $in_state{passed_earlier} };
}

sub commit_text {
	my ($commit, $files) = @_;
	$commit = $commit_of{$files} // $commit if ($tree_of{$commit} // '') ne $files;
	return substr($commit, 0, 8) . ($commit_of{$files} ? '' : ' with uncommitted changes');
}

# Prints each job that has not wholly passed on this commit, and the totals. Returns the number of failed jobs.
sub summarise {
	my ($label, @jobs) = @_;
	my %count = map { $_ => 0 } my @states = qw(passed passed_earlier failed not_run);
	print "\nthis commit: ", commit_text($head, $tree), "\n";
	for my $job (sort { $a->{name} cmp $b->{name} } @jobs) {
		my ($last, $text) = ($job->{last}, 'not run');
		$count{ $job->{state} }++;
		next if $job->{state} eq 'passed' && !$last->{left_out};
		if ($last) {
			$text = $last->{passed} ? 'passed on ' : 'FAILED on ';
			$text .= $last->{tree} eq $tree ? 'this commit' : 'an earlier one: ' . commit_text @$last{qw(commit tree)};
			$text .= "; checks left out: $last->{left_out}" if $last->{left_out};
		}
		printf "  %-50s %s\n", $job->{name}, $text;
	}
	print join(' ', "$label:", map { "$_=$count{$_}" } @states), "\n";
	return $count{failed};
}

1;
