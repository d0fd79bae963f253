# The named selections of tests. `make check-NAME` runs the selection NAME.
package Selections;
use strict;
use warnings;
use Job;
use List::Util 'pairs';
use Totals;

# A whole matrix of faults takes more than an hour on a busy machine.
my $WHOLE_LIMIT_S = 7200;

sub paths {
	my @paths;
	for my $pattern (map {split} @_) {
		my @found = glob "tests/$pattern";
		die "cannot select tests/$pattern: a file is missing; correct tests/lib/runner/Selections.pm\n"
			if !@found || grep { !-e } @found;
		push @paths, @found;
	}
	return @paths;
}

sub files {
	my ($patterns, %variables) = @_;
	return map { Job::for_file($_, %variables) } paths $patterns;
}

sub suite {
	my ($suite) = @_;
	return grep { $_->{suite} eq $suite } map { Job::for_file($_) } Job::all_files;
}

sub below {
	my $folders = join '|', @_;
	return map { Job::for_file($_) } grep { m{^tests/($folders)/} } Job::all_files;
}

# Returns jobs with variables that make them run all their cases, in place of a sample.
sub whole {
	my ($patterns, %variables) = @_;
	%variables = (FAULTS => $ENV{FAULTS} // 'whole') unless %variables;
	return map { +{ %$_, limit_s => $WHOLE_LIMIT_S } } files $patterns, %variables;
}

sub sanitized {
	my ($sanitizers, $patterns) = @_;
	my @jobs = files $patterns, BUILD => "build-$sanitizers";
	push @{ $_->{needs} }, "build-$sanitizers" for @jobs;
	$_->{is_cluster} = 1 for @jobs;
	return @jobs;
}

sub lab_on {
	my ($release) = @_;
	my @jobs = whole 'hosts/lab/*.t', FAULTS => 'whole', LAB_RELEASE => $release;
	push @{ $_->{needs} }, "lab-$release" for @jobs;
	return @jobs;
}

# The names in CASES belong to one of three tests: a step such as branch-thaw is in captures.t.
sub volume_files {
	return 'cluster/volumes/*.t program/ployz-volume/trees.t' unless $ENV{CASES};
	return 'cluster/volumes/refresh-faults.t' if $ENV{CASES} =~ /refresh-/;
	return $ENV{CASES} =~ /(branch|restore|standby)-/ ? 'cluster/volumes/captures.t' : 'cluster/volumes/faults.t';
}

my $THREADED = 'program/libployz/{handover,bus}.t program/{leased/leased,placerd/placerd,dnsd/dnsd,routed/routed}.t
	program/meshd/{meshd,store,machine}.t cluster/engine/agentd.t';

my @ATTACKERS = (
	container => 'cluster/access/{hostile-container,hostile-branch,isolation}.t program/agentd/{firewall,tables}.t
		program/{dnsd,routed}/shares.t program/ployzctl/terminal.t',
	daemon => 'program/meshd/hostile-bus*.t cluster/access/hostile-daemon.t hosts/units/units.t',
	manifest => 'cluster/access/hostile-manifest.t unit/libployz/{manifest,route}-crowded.c unit/routed/crowded.c
		unit/leased/claims.c',
	operator => 'cluster/access/{hostile-operator,images-*,shared-*,output,removal,values,previews-*}.t
		program/meshd/operator.t program/ployzctl/secret.t unit/libployz/guard.c',
	visitor => 'cluster/spellings/spellings.t',
	guest => 'program/meshd/hostile-guest*.t',
	member => 'cluster/access/hostile-{member,reader*,quorum}.t cluster/mesh/containers-apart.t',
);

sub attacks {
	my ($attacker, $patterns) = @_;
	return map { +{ %$_, attacker => $attacker } } files $patterns;
}

# NAME => [ the files or a function that returns the jobs, the function that gives the last line ]
my %SELECTIONS = (
	gate => [ sub { suite 'gate' } ],
	all => [ sub { suite('gate'), suite('long') } ],
	soak => [ sub { suite('soak'), jobs('sanitizers'), whole 'cluster/offsite/faults.t' } ],

	ageing => [ 'soak/ageing/ageing.t', Totals::own 'ageing' ],
	agents => [ 'cluster/agents/*.t', \&Totals::agents ],
	alike => [ 'cluster/compose/alike.t', \&Totals::alike ],
	arm64 => ['soak/arm64/arm64.t'],
	blog => [ 'cluster/blog/blog.t', Totals::own 'blog' ],
	compose => [ sub { files('cluster/compose/*.t'), $ENV{PROJECTS} ? () : jobs('versus') }, \&Totals::compose ],
	crash => [ sub { whole 'cluster/faults/fault-*.t' }, Totals::cases 'crash' ],
	daily => [ 'cluster/commands/*.t', Totals::cases 'daily' ],
	damage => [ 'soak/damage/damage.t', Totals::own 'damage' ],
	desk => [ 'cluster/desk/*.t', Totals::own 'desk' ],
	edge => [ 'cluster/edge/*.t', \&Totals::edge ],
	histories => [ 'soak/histories/histories.t', Totals::own 'histories' ],
	hostile => [ sub { map { attacks @$_ } pairs @ATTACKERS }, \&Totals::hostile ],
	hosts => [ 'hosts/platforms/*.t', Totals::cases 'hosts', 'failed' ],
	https => [ sub { whole 'cluster/https/*.t' }, Totals::cases 'https', 'failed' ],
	'https-short' => [ 'cluster/https/*.t', Totals::cases 'https', 'failed' ],
	incidents => [ 'soak/incidents/incidents.t', Totals::own 'incidents' ],
	install => [ 'hosts/install/*.t', \&Totals::install ],
	kernel => ['hosts/kernel/*.t'],
	lab => [ sub { map { lab_on $_ } split ' ', $ENV{RELEASES} || '12 13' }, \&Totals::lab ],
	'lab-short' => [ 'hosts/lab/*.t', \&Totals::lab ],
	machines => ['cluster/mesh/{join,reach*,containers-*,first-packet,peers}.t cluster/dev/dev-{machines,podman}.t
		cluster/deploy/*-machines.t cluster/store/full-store.t'],
	mesh => [ sub { whole 'cluster/mesh/mesh-*.t' }, Totals::cases 'mesh' ],
	'mesh-short' => [ 'cluster/mesh/mesh-*.t', Totals::cases 'mesh' ],
	model => [ sub { whole 'tree/model.t', MODEL => 'whole' }, Totals::own 'model' ],
	offsite => [ sub { whole '{cluster,hosts}/offsite/*.t' }, \&Totals::offsite ],
	quick => [ sub { below qw(unit program tree) } ],
	quorum => [ sub { whole 'cluster/store/quorum-*.t' }, \&Totals::quorum ],
	'quorum-short' => [ 'cluster/store/quorum-*.t', \&Totals::quorum ],
	real => [ 'cluster/feeds/feeds.t', Totals::own 'real' ],
	regions => ['soak/regions/*.t'],
	release => [ 'release/*.t', \&Totals::release ],
	rollouts => [ sub { whole 'soak/rollouts/rollouts.t', RUNS => $ENV{RUNS} || 1_000_000 }, Totals::own 'rollouts' ],
	sanitizers => [ sub { sanitized 'address-undefined', "$THREADED cluster/deploy/{deploy,three-machines}.t
		cluster/commands/commands.t" } ],
	slow => [ 'soak/slow/slow.t', Totals::own 'slow' ],
	story => [ 'cluster/story/story.t', Totals::own 'story' ],
	suite => [ sub { jobs('quick'), files 'cluster/{deploy,dev,engine,faults,inspect}/*.t cluster/mesh/drain.t
		cluster/access/{context,isolation,late-reload,secret,hostile-{container,daemon,manifest,operator}}.t
		cluster/store/compact-restart.t' } ],
	system => [ sub { map { jobs($_) } qw(lab-short units kernel machines mesh-short quorum-short) } ],
	thread => [ sub { sanitized 'thread', $THREADED } ],
	ui => [ 'cluster/ui/*.t', \&Totals::ui ],
	unattended => [ '{cluster,soak}/schedules/*.t program/timerd/times.t', Totals::own 'unattended' ],
	units => ['hosts/units/*.t'],
	versus => [ 'cluster/versus/versus.t', Totals::own 'versus' ],
	volumes => [ sub { whole volume_files, FAULTS => 'whole', TREES => $ENV{TREES} || 200 }, \&Totals::volumes ],
	'volumes-short' => [ sub { files volume_files }, \&Totals::volumes ],
);

sub names { return sort keys %SELECTIONS }

# Returns the jobs of a selection, of a file, or of the tests below a folder.
sub jobs {
	my ($name) = @_;
	if ($SELECTIONS{$name}) {
		my $files = $SELECTIONS{$name}[0];
		return ref $files ? $files->() : files $files;
	}
	return Job::for_file($name) if -f $name;
	return below quotemeta $1 if -d $name && $name =~ m{^tests/(.+?)/?$};
	die "cannot find the test $name: it is no file, folder or selection; the selections are: " . join(' ', names) . "\n";
}

sub totals {
	my ($name) = @_;
	return $SELECTIONS{$name} && $SELECTIONS{$name}[1];
}

1;
