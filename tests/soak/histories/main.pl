#!/usr/bin/perl
# Runs one pattern after the other on the cluster of tests/soak/histories/round, until the run is over or the cluster is
# used up. A violation is counted and printed; any other error ends the program with a failure.
#
#   main.pl SEED SECONDS
#   main.pl --check        only checks PATTERNS
#   main.pl --cluster SEED prints the traits of the cluster that the seed needs
use strict;
use warnings;
use lib 'tests/soak/histories';
use Cluster;
use Command;
use Digest::MD5 'md5';
use History;
use Judge;
use Namespace;
use Patterns;
use Steps;
use Traits;

$| = 1;
$SIG{PIPE} = 'IGNORE';
my @deck = Patterns::deck(split /[\s,]+/, $ENV{PATTERNS} // '');
die "PREDICTIONS needs the pattern prediction\n" if $ENV{PREDICTIONS} && !grep { $_ eq 'prediction' } @deck;
exit 0 if $ARGV[0] eq '--check';

sub cluster_of {
	my ($seed) = @_;
	return join ' ', $deck[ $seed % @deck ] eq 'prediction' ? Traits::of_cluster($seed) : ();
}

if ($ARGV[0] eq '--cluster') {
	print cluster_of($ARGV[1]), "\n";
	exit 0;
}

# Returns the violation that has ended the function, if any.
sub attempt {
	my ($function) = @_;
	return undef if eval { $function->(); 1 };
	return $@ if ref $@;
	die History::text(), "histories: $@";
}

# Returns whether the cluster can run another pattern.
sub run_pattern {
	my ($seed) = @_;
	my $name = $deck[ $seed % @deck ];
	my $began = now;
	# The first numbers of neighbouring seeds are similar without the hash.
	srand unpack 'N', md5 $seed;
	History::begin($seed);
	tally "pattern $seed";
	my $violation = attempt sub {
		Patterns::place_stores($name, $seed);
		Patterns::run($name);
		judge_past $_ for Namespace::all();
		clean_up;
	};
	printf "%s %s, seed %d, %d s\n", $violation ? 'FAILED' : 'ok', $name, $seed, now() - $began;
	if ($violation) {
		tally "violation $violation->{kind}";
		print "violation $violation->{kind}: $violation->{text}\n",
			"replay: make check-histories PATTERNS=$name SEED=$seed MINUTES=0\n";
	}
	writers $_->{name} for Namespace::all(); # completes the history
	print History::text() if $violation || $ENV{SHOW};
	Command::end_all();
	Namespace::forget_all();
	# The remains of a violation would disturb the next patterns.
	return !$violation && has_all_machines && cluster_of($seed + 1) eq cluster_of($seed);
}

my ($seed, $seconds) = @ARGV;
my $end = now() + $seconds;
my $is_over = sub {
	my @predictions = read_file($ENV{TALLY}) =~ /^prediction$/mg;
	return $ENV{PREDICTIONS} ? @predictions >= $ENV{PREDICTIONS} : now() >= $end;
};
1 while run_pattern($seed++) && !$is_over->();
