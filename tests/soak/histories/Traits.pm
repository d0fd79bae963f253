# The traits of a prediction, which follow from its seed (pure). Any 40 consecutive seeds have the same ones.
package Traits;
use strict;
use warnings;

# A new cluster takes a while, so each lasts for five seeds. Without a trait, it has three machines with Docker.
my @CLUSTERS = ([], [], ['two-machines'], ['podman'], ['btrfs'], [qw(two-machines podman btrfs)], [], []);
my @EPISODES = ('failed-attempt', undef, 'rewound-disk', undef, 'returning-machine', undef);
my @MIGRATIONS = ('pre-deploy', 'once', undef, 'pre-deploy', 'once', undef, 'pre-deploy', undef);
my @PATHS = (undef, 'written-path', 'read-path', undef, 'read-path', 'written-path', undef);

sub of_cluster {
	my ($seed) = @_;
	return @{ $CLUSTERS[ int($seed / 5) % @CLUSTERS ] };
}

sub of_prediction {
	my $number = $_[0] % (5 * @CLUSTERS);
	my %has = map { $_ => 1 } of_cluster($number), $EPISODES[ $number % @EPISODES ] // ();
	# A copy of a pool's files would lack its subvolumes.
	delete $has{'rewound-disk'} if $has{btrfs};
	$has{'accepts-rewind'} = 1 if $has{'rewound-disk'} && int($number / @EPISODES) % 2;
	$has{dependency} = 1 if $number % 5 < 2;
	$has{'image-volume'} = 1 if $number % 7 < 2;
	$has{$_} = 1 for grep { defined } $MIGRATIONS[ $number % @MIGRATIONS ], $PATHS[ $number % @PATHS ];
	$has{'failed-migration'} = 1 if $MIGRATIONS[ $number % @MIGRATIONS ] && $number % 5 >= 3;
	$has{'finished-service'} = 1 if $number % 5 % 2;
	$has{'published-port'} = 1 if $number % 9 < 3;
	return \%has;
}

1;
