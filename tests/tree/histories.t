#!/usr/bin/perl
# test: long, 1 s
# Tests the model and the judge of predictions of `make check-histories`, and that a run which cannot start does not pass.
use strict;
use warnings;
use lib 'tests/soak/histories';
use Forecast;
use List::Util 'min';
use Model;
use Test::More;
use Traits;

# name => namespace, gateway, sent, acked
my %ROWS = (
	early => [ 'shop', 'm1', 1, 2 ],
	unanswered => [ 'shop', 'm1', 3, undef ],
	in_copy => [ 'shop', 'm1', 9, 11 ],
	after_copy => [ 'shop', 'm1', 13, 14 ],
	in_restore => [ 'shop', 'm1', 20, 21 ],
	cut_off => [ 'shop', 'm2', 23, 24 ],
	late => [ 'shop', 'm1', 23, 24 ],
	healed => [ 'shop', 'm2', 31, 32 ],
	foreign => [ 'other', 'm1', 1, 2 ],
);
my %records;
@{ $records{$_} }{qw(name namespace gateway sent acked)} = ($_, @{ $ROWS{$_} }) for keys %ROWS;

my $live = [ Model::span('shop', 0, 0) ];
my $copy = Model::capture($live, 10, 12);
my $resumed = Model::span('shop', 20, 22);

# The content, the records that it must have, and those that it must not have.
for (
	[ 'a volume', $live, 'after_copy cut_off early healed in_copy in_restore late', 'foreign' ],
	[ 'a snapshot', $copy, 'early', 'after_copy cut_off foreign healed in_restore late' ],
	[ 'a restored volume', [ @$copy, $resumed ], 'cut_off early healed late', 'after_copy foreign' ],
	[ 'a failover from a machine that is cut off', [ @$copy, { %$resumed, cut_off => { gateway => 'm2', until => 30 } } ],
		'early healed late', 'after_copy foreign' ],
	[ 'a later copy of a restored volume', Model::capture([ @$copy, $resumed ], 25, 26), 'cut_off early late',
		'after_copy foreign healed' ],
	[ 'a branch', [ @$copy, Model::span('other', 0, 0) ], 'early foreign', 'after_copy cut_off healed in_restore late' ],
	[ 'an adopted copy', Model::exactly(qw(early late)), 'early late',
		'after_copy cut_off foreign healed in_copy in_restore unanswered' ],
) {
	my ($name, $content, $must, $must_not) = @$_;
	is "@{[ sort @{ Model::compare($content, \%records)->{missing} } ]}", $must, "$name must have: $must";
	is "@{[ sort @{ Model::compare($content, \%records, keys %records)->{forbidden} } ]}", $must_not, "$name must not have: $must_not";
}
is_deeply Model::compare($live, \%records, 'invented')->{forbidden}, ['invented'], 'a record that no client has sent is forbidden';

# m2 is lost with the volume, which has a standby on m3 and an older backup. The failover goes as predicted.
my ($volume, $service, $app, $row, $loss, $site, $found);

sub predict_failover {
	$volume = { name => 'data', machine => 'm2', is_saved => 1, records => [ 1 .. 4 ], copies => [
		{ kind => 'backup', records => [1], began => 10, ended => 12 },
		{ kind => 'standby', machine => 'm3', records => [ 1, 2 ], began => 20, ended => 22 },
	] };
	$service = { name => 'db', host => 'shop.test', replicas => 1, volumes => [$volume] };
	$app = { name => 'shop', victim => 'm2', survivors => [qw(m1 m3)], services => [$service], volumes => [$volume] };
	$row = { namespace => 'shop', volume => 'data', copy => 'standby', to => 'm3', taken => '1970-01-01T00:00:21Z' };
	$loss = { complete => 1, volumes => [$row],
		services => [ { namespace => 'shop', service => 'db', routes => ['shop.test/'], recovered => 1 } ] };
	$site = { replicas => 1, answers => 2 };
	$found = { data => { machine => 'm3', records => [ 1, 2 ] } };
}

sub add_newer { push @{ $volume->{copies} }, { kind => $_[0], machine => $_[1], records => [ 1 .. 3 ], began => 30, ended => 32 } }

sub give_up {
	@$row{qw(copy to)} = ('none', undef);
	$loss->{complete} = $loss->{services}[0]{recovered} = $site->{replicas} = $site->{answers} = 0;
	$found = {};
}

for (
	[ 'a true prediction', '', sub { } ],
	[ 'a gateway without the site', 'sites-mispredicted', sub { $site->{answers} = 1 } ],
	[ 'a further replica', 'sites-mispredicted', sub { $site->{replicas} = 2 } ],
	[ 'a route that is not named', 'sites-mispredicted', sub { $loss->{services}[0]{routes} = [] } ],
	[ 'a missing record', 'records-mispredicted newer-copy-exists', sub { $found->{data}{records} = [2] } ],
	[ 'another kind of copy', 'records-mispredicted', sub { $row->{copy} = 'backup' } ],
	[ 'another time', 'records-mispredicted', sub { $row->{taken} = '1970-01-01T00:00:23Z' } ],
	[ 'another machine', 'records-mispredicted', sub { $row->{to} = 'm1' } ],
	[ 'a lost volume that is not listed', 'records-mispredicted', sub { $loss->{volumes} = [] } ],
	[ 'a rewound volume that was not lost', 'records-mispredicted', sub { $loss->{volumes} = []; $volume->{machine} = 'm3' } ],
	[ 'a newer backup', 'newer-copy-exists', sub { add_newer 'backup' } ],
	[ 'a newer backup that fits on no disk', '', sub { add_newer 'backup'; $app->{disks} = { m1 => 'full', m3 => 'full' } } ],
	[ 'a newer old copy', 'newer-copy-exists', sub { add_newer 'old-copy', 'm1' } ],
	[ 'a newer old copy that can leave a full disk', 'newer-copy-exists', sub { add_newer 'old-copy', 'm1'; $app->{disks}{m1} = 'full' } ],
	[ 'a newer old copy that fits on no disk', '', sub { add_newer 'old-copy', 'm1'; $app->{disks} = { m1 => 'full', m3 => 'full' } } ],
	[ 'a newer standby on a full disk', 'newer-copy-exists', sub { add_newer 'standby', 'm1'; $app->{disks}{m1} = 'full' } ],
	[ 'a newer copy outside the placement', 'newer-copy-exists', sub { add_newer 'old-copy', 'm1'; $service->{placement} = [qw(m2 m3)] } ],
	[ 'a newer standby that fits on no permitted machine', '',
		sub { add_newer 'standby', 'm1'; $service->{placement} = [qw(m2 m3)]; $app->{disks}{m3} = 'full' } ],
	[ 'a newer copy on the lost machine', '', sub { add_newer 'snapshot', 'm2' } ],
	[ 'records that a restore has discarded', 'newer-copy-exists', sub { $volume->{records} = [ 1, 4 ] } ],
	[ 'no recovery although a copy exists', 'newer-copy-exists', \&give_up ],
	[ 'no restore of a service that is pinned to the machine', 'newer-copy-exists', sub { give_up; $service->{placement} = ['m2'] } ],
	[ 'no failover of a pinned service to its standby', 'newer-copy-exists',
		sub { give_up; $service->{placement} = ['m2']; shift @{ $volume->{copies} } } ],
	[ 'no empty start with `backup: false`', 'newer-copy-exists', sub { give_up; @$volume{qw(copies is_saved)} = ([], 0) } ],
	[ 'no recovery and no copy', '', sub { give_up; $volume->{copies} = [] } ],
	[ 'no recovery of a service without volumes', 'service-stays-down', sub { give_up; $service->{volumes} = [] } ],
	[ 'no recovery of one that can write to a host path', '', sub { give_up; @$service{qw(volumes written_path)} = ([], '/srv') } ],
) {
	my ($name, $kind, $change) = @$_;
	predict_failover;
	$change->();
	my @misses = (Forecast::site_misses($app, $loss, 'recovered', { db => $site }), Forecast::record_misses($app, $loss, $found),
		Forecast::better_recoveries($app, { db => $site }, $found));
	is "@{[ map { $_->[0] } @misses ]}", $kind, "$name: " . ($kind || 'no miss');
}

my ($outcome, $loses_cache);
my $UNCOPIED = "the image's VOLUME /cache of service shop/cache";

sub add_dependent {
	push @{ $app->{services} }, { name => 'web', replicas => 1, depends_on => ['db'] };
	($outcome->{before}{web}, $outcome->{after}{web}) = ({ replicas => $_[0] }, { replicas => 1 });
}

sub add_task {
	$app->{tasks} = [ { name => 'seed' } ];
	push @{ $loss->{services} }, { namespace => 'shop', service => 'seed', recovered => 1 };
}

for (
	[ 'one command that brings everything back', '', sub { } ],
	[ 'a second command', 'commands-mispredicted', sub { unshift @{ $loss->{commands} }, 'ployzctl recover' } ],
	[ 'no command', 'commands-mispredicted', sub { delete $loss->{commands} } ],
	[ 'a failure although everything is back', 'wrong-exit-code', sub { $outcome->{code} = 6 } ],
	[ 'success without a replica', 'wrong-exit-code', sub { $service->{replicas} = 2 } ],
	[ 'success without a volume', 'wrong-exit-code', sub { $found = {} } ],
	[ 'success after a failed migration', 'wrong-exit-code', sub { $outcome->{is_unmigrated} = 1 } ],
	[ 'a failure after a failed migration', '', sub { @$outcome{qw(is_unmigrated code)} = (1, 6) } ],
	[ 'two revisions', 'wrong-revisions', sub { $outcome->{revisions} = 2 } ],
	[ 'a second revision for a lost dependent', 'wrong-revisions', sub { add_dependent 0; $outcome->{revisions} = 2 } ],
	[ 'the restart of a surviving dependent', '', sub { add_dependent 1; $outcome->{revisions} = 2 } ],
	[ 'nothing can return', '', sub { give_up; delete $loss->{commands}; @$outcome{qw(code revisions)} = (6, 0) } ],
	[ 'only the slot of a task can return', '', sub { give_up; add_task; $outcome->{code} = 6 } ],
	[ 'a lost VOLUME that is named', '', sub { $loses_cache = 1; @$loss{qw(uncopied complete)} = ([$UNCOPIED], 0) } ],
	[ 'a lost VOLUME that is not named', 'records-mispredicted', sub { $loses_cache = 1 } ],
	[ 'a named VOLUME that is not lost', 'records-mispredicted', sub { $loss->{uncopied} = [$UNCOPIED] } ],
) {
	my ($name, $kind, $change) = @$_;
	predict_failover;
	@$loss{qw(machines changes commands)} = (['m2'], 1, ['ployzctl failover m2']);
	($outcome, $loses_cache) = ({ code => 0, revisions => 1, before => { db => { replicas => 0 } }, after => { db => $site } }, 0);
	$change->();
	my @misses = (Forecast::command_misses($app, $loss), Forecast::outcome_misses($app, $loss, $outcome, $found),
		Forecast::image_volume_misses($app, $loss, $loses_cache));
	is "@{[ map { $_->[0] } @misses ]}", $kind, "$name: " . ($kind || 'no miss');
}

# The migration has last run after the standby was made. `db` publishes a port, and moves with --leave-paths.
my ($sites, $leaves_paths, @runs);

sub predict_migration {
	predict_failover;
	push @{ $app->{services} }, { name => 'web', needs_schema => 1 };
	@$app{qw(migrated lost)} = (3, { db => 1 });
	@$service{qw(written_path host_port)} = ('/srv', 8443);
	@$loss{qw(notes uncopied)} = (['shop: the migration of service web runs again'], ['host path /srv of service shop/db']);
	$loss->{services}[0]{ports} = [ { port => 8443, to => ['m3'] } ];
	$sites = { db => { replicas => 1, pages => 2, port => 'm3' }, web => { replicas => 1, pages => 2 } };
	$outcome = { before => { db => { replicas => 0 } }, after => $sites, output => "port 8443/tcp moves from m2 to m3\n" };
	($leaves_paths, @runs) = (1, 'migration');
}

for (
	[ 'a repeated migration', '', sub { } ],
	[ 'a skipped migration', 'page-fails', sub { @runs = (); $loss->{notes} = []; $sites->{web}{pages} = 0 } ],
	[ 'a page that fails through one gateway', 'page-fails', sub { $sites->{db}{pages} = 1 } ],
	[ 'a page that fails without db', '', sub { $sites->{db}{replicas} = $sites->{web}{pages} = 0 } ],
	[ 'a run that is not announced', 'migration-mispredicted', sub { $loss->{notes} = [] } ],
	[ 'an announced run that is missing', 'migration-mispredicted', sub { @runs = () } ],
	[ 'a run that the copy has', 'needless-run', sub { $app->{migrated} = 2 } ],
	[ 'a run for an older copy of another volume', '', sub { $app->{migrated} = 2; $found->{more}{records} = [1] } ],
	[ 'two runs', 'needless-run', sub { push @runs, 'migration' } ],
	[ 'a repeated seed', 'needless-run', sub { push @runs, 'seed' } ],
	[ 'a path that is left without the option', 'path-left-silently', sub { $leaves_paths = 0 } ],
	[ 'a path that is left without a volume', 'path-left-silently', sub { $service->{volumes} = [] } ],
	[ 'a lost path that is not named', 'path-left-silently', sub { $loss->{uncopied} = [] } ],
	[ 'a path on a surviving machine', '', sub { ($leaves_paths, $app->{lost}, $loss->{uncopied}) = (0, {}, []) } ],
	[ 'a port that does not answer', 'page-fails', sub { delete $sites->{db}{port} } ],
	[ 'a port on another machine', 'port-not-named', sub { $loss->{services}[0]{ports}[0]{to} = ['m1'] } ],
	[ 'a port that the failover does not name', 'port-not-named', sub { $outcome->{output} = "db returns on m3\n" } ],
	[ 'a port that has not moved', '', sub { $outcome->{output} = ''; $outcome->{before}{db}{replicas} = 1 } ],
) {
	my ($name, $kind, $change) = @$_;
	predict_migration;
	$change->();
	my @misses = (Forecast::page_misses($app, $sites), Forecast::run_misses($app, $loss, $found, @runs),
		Forecast::path_misses($app, $loss, $sites, $leaves_paths), Forecast::port_misses($app, $loss, $outcome));
	is "@{[ map { $_->[0] } @misses ]}", $kind, "$name: " . ($kind || 'no miss');
}

predict_failover;
is_deeply [ Forecast::leave_paths_step($app, $loss) ], [], 'a service that returns has no step';
$row->{refused} = ['db can write to /srv; run `ployzctl failover m2 --leave-paths`'];
is_deeply [ Forecast::leave_paths_step($app, $loss) ], [qw(failover m2 --leave-paths)], 'the step comes from the reason of its volume';

predict_failover;
push @{ $loss->{services} }, { namespace => 'shop', service => 'web', needs => 'db', left => 1, recovered => 2 };
is Forecast::replicas($app, $loss, { name => 'web' }, 'recovered'), 2, 'a service returns with its dependency';
give_up;
is Forecast::replicas($app, $loss, { name => 'web' }, 'recovered'), 1, 'and gets no new replica without it';

for my $first (0, 21013) {
	my %count;
	$count{$_}++ for map { keys %{ Traits::of_prediction($_) } } $first .. $first + 39;
	is "@{[ grep { $count{$_} >= 2 } sort keys %count ]}",
		'accepts-rewind btrfs dependency failed-attempt failed-migration finished-service image-volume once podman pre-deploy ' .
		'published-port read-path returning-machine rewound-disk two-machines written-path',
		"the 40 seeds from $first have each trait at least twice";
}

for my $trait (qw(pre-deploy once failed-migration finished-service read-path written-path published-port)) {
	my @counts = map { scalar grep { Traits::of_prediction($_)->{$trait} } $_ .. $_ + 19 } 0 .. 39;
	cmp_ok min(@counts), '>=', 3, "any 20 consecutive seeds have $trait at least three times";
}

for ([ PATTERNS => 'typo' ], [ MINUTES => 'ten' ], [ SEED => '-1' ], [ PREDICTIONS => 'many' ]) {
	my ($variable, $value) = @$_;
	local $ENV{$variable} = $value;
	my $output = `tests/soak/histories/histories.t 2>&1`;
	isnt $?, 0, "$variable=$value fails";
	like $output, qr/^histories: ops=0 refused=0 violations=1 predictions=0\n\z/m, 'and the last line shows it';
}
done_testing;
