# The namespace of the pattern `prediction`, and its random history. Each volume gets one record after each command, and
# none during a command, so the model has the exact records of every copy.
#
#   services    { name, host, image, replicas, volumes, placement, depends_on, switch, written_path, host_port, needs_schema };
#               the first one is `db`. `switch` is a read-only host path.
#   tasks       the services that finish: { name, key, placement }, where `key` is `once` or `may_finish`
#   release     counts the releases; the migration of each creates a file in `data`, which the page of `web` needs
#   known_runs  the lines that the migration and the task `seed` have written to `data`, one in each run
#   migrated    the first record after the last run of the migration
#   volumes     { name, host, is_saved, machine, directory, records, copies }
#   copies      of a volume, oldest first: { kind, name, machine, records, began, ended }, with the kinds of `risk`
#   victim      the machine that will be destroyed; the others are the `survivors`
#   lost        the names of the services that had a container on the victim when it died
#   has         the traits (Traits.pm), and `episode`, the one that needs a fault before the prediction
#   disks       by machine: `tight` has space for one more copy of the volumes, and `full` for none
package Application;
use strict;
use warnings;
use Cluster;
use Command;
use HTTP::Tiny;
use History;
use List::Util qw(all first uniq);
use Traits;

my $COMMON_IMAGE = 'journal:1';
my $HOST_PORT = 18080;
my $WGET = '/bin/busybox timeout 5 /bin/busybox wget -qO-';

sub other_than {
	my %is_excluded = map { $_ => 1 } @_;
	return grep { !$is_excluded{$_} } members;
}

sub add_service {
	my ($self, $name, @volumes) = @_;
	my $host = "$name.$self->{name}.test";
	@volumes = map { +{ name => $_, host => $host, is_saved => chance($_ eq 'data' ? 0.9 : 0.6), records => [], copies => [] } } @volumes;
	push @{ $self->{volumes} }, @volumes;
	push @{ $self->{services} }, { name => $name, host => $host, image => $COMMON_IMAGE, replicas => 1, volumes => \@volumes };
	return $self->{services}[-1];
}

sub has_migration {
	my ($self) = @_;
	return $self->{has}{'pre-deploy'} || $self->{has}{once};
}

# Gives the services their host paths and their published port.
sub bind_services {
	my ($self) = @_;
	my ($has, $db, $prefix) = ($self->{has}, $self->{services}[0], "$ENV{WORK}/$self->{name}");
	my $web = first { $_->{name} eq 'web' } @{ $self->{services} };
	my @single = grep { $_ && $_->{replicas} == 1 } $db, $web;
	$db->{switch} = "$prefix.switch" if $has->{'failed-attempt'} || $has->{'failed-migration'};
	($web // $db)->{switch} //= "$prefix.settings" if $has->{'read-path'};
	$_->{written_path} = "$prefix.$_->{name}" for grep { $has->{'written-path'} && ($_ == $db || chance 0.3) } @single;
	pick(@single)->{host_port} = $HOST_PORT if $has->{'published-port'};
}

# The victim is never m1, which cannot join the cluster again in `ployzctl dev`.
sub new {
	my ($class) = @_;
	my $self = bless { name => 'h' . History::seed(), victim => pick(other_than 'm1'), disks => {}, record => 0,
		release => 1, tasks => [], known_runs => {} }, $class;
	my $has = $self->{has} = Traits::of_prediction(History::seed());
	$self->{episode} = first { $has->{$_} } qw(failed-attempt rewound-disk returning-machine);
	$self->{survivors} = [ other_than $self->{victim} ];
	$self->add_service(@$_) for pick_list [ [qw(db data)] ], [ [qw(db data more)] ], [ [qw(db data)], [qw(app more)] ];
	my $db = $self->{services}[0];
	my $needs_db = $has->{dependency} || $self->has_migration;
	if ($needs_db || chance 0.5) {
		my $web = $self->add_service('web');
		@$web{qw(replicas needs_schema depends_on)} = (pick(1, 1, 2, 3), scalar $self->has_migration, $needs_db ? ['db'] : undef);
	}
	if ($has->{'image-volume'}) {
		$self->add_service('cache');
		$db->{depends_on} = ['cache'];
	}
	push @{ $self->{tasks} }, { name => 'migration', key => 'once' } if $has->{once};
	push @{ $self->{tasks} }, { name => 'seed', key => 'may_finish' } if $has->{'finished-service'};
	$self->bind_services;
	return $self;
}

# --- the manifest

sub shell_text {
	return "[/bin/busybox, sh, -c, '" . join(' && ', @_) . "']";
}

# The command of `migration` or `seed`. It records its run first, and fails if the `switch` of `db` has the file `fail`.
sub run_text {
	my ($self, $name) = @_;
	return shell_text "$WGET http://db:8080/append/$name-`/bin/busybox cat /proc/sys/kernel/random/uuid`/data/runs",
		"! $WGET http://db:8080/file/switch/fail", "$WGET http://db:8080/append/done/data/$name-$self->{release}";
}

# A service exits at its start if a dependency does not answer, or if its directory `switch` has the file `off`.
# `cache` writes a file, because an empty VOLUME is no loss.
sub command_text {
	my ($self, $service) = @_;
	my @server = ('/bin/testsvc', $service->{needs_schema} ? "--requires=db:8080/file/data/migration-$self->{release}" : ());
	my @first = map { "$WGET http://$_:8080/health" } @{ $service->{depends_on} // [] };
	push @first, 'test ! -e /switch/off' if $service->{switch};
	push @first, 'echo entry >/cache/entry' if $service->{name} eq 'cache';
	return @first ? shell_text(@first, "exec @server") : '[/bin/testsvc]';
}

sub block_text {
	my ($service, @keys) = @_;
	push @keys, 'placement: {machines: [' . join(', ', @{ $service->{placement} }) . ']}' if $service->{placement};
	return "  $service->{name}:\n", map { "    $_\n" } @keys;
}

# The probe of `seed` never passes, so a deploy waits for its end.
sub task_text {
	my ($self, $task) = @_;
	return block_text $task, "image: $COMMON_IMAGE", 'pull: never', 'restart: "no"', "$task->{key}: true", 'depends_on: [db]',
		'command: ' . $self->run_text($task->{name}),
		$task->{key} eq 'once' ? () : ('ports: {http: {port: 8080}}', 'ready: {http: {port: http, path: /health}, interval: 500ms}');
}

sub service_text {
	my ($self, $service) = @_;
	my @needed = (@{ $service->{depends_on} // [] }, $service->{needs_schema} && $self->{has}{once} ? 'migration' : ());
	my $mounts = join ', ', (map { "{volume: $_->{name}, target: /$_->{name}}" } @{ $service->{volumes} }),
		$service->{switch} ? "{bind: $service->{switch}, target: /switch, readonly: true}" : (),
		$service->{written_path} ? "{bind: $service->{written_path}, target: /dumps}" : ();
	my @keys = (
		"image: $service->{image}", "replicas: $service->{replicas}", 'pull: never', 'restart: always', 'stop_grace: 1s',
		'command: ' . $self->command_text($service), 'ports: {http: {port: 8080}}',
		'ready: {http: {port: http, path: /health}, interval: 500ms}', "routes: [{http: {port: http, hosts: [$service->{host}]}}]",
	);
	push @keys, "mounts: [$mounts]" if $mounts;
	push @keys, "publish: [{port: http, host_port: $service->{host_port}, address: 0.0.0.0}]" if $service->{host_port};
	push @keys, 'depends_on: [' . join(', ', @needed) . ']' if @needed;
	push @keys, 'pre_deploy: {command: ' . $self->run_text('migration') . '}' if $service->{needs_schema} && $self->{has}{'pre-deploy'};
	return block_text $service, @keys;
}

# The model, for the history.
sub text {
	my ($self) = @_;
	my @lines = join ' ', 'traits:', sort keys %{ $self->{has} };
	push @lines, "the migration has last run before record $self->{migrated}" if $self->{migrated};
	for my $service (@{ $self->{services} }) {
		push @lines, join '; ', "$service->{name}: $service->{replicas} of $service->{image}",
			(map { "$_ $service->{$_}" } grep { $service->{$_} } qw(switch written_path host_port)),
			map { "$_ @{ $service->{$_} }" } grep { $service->{$_} } qw(placement depends_on);
		for my $volume (@{ $service->{volumes} }) {
			push @lines, "  $volume->{name} on $volume->{machine}: [@{ $volume->{records} }]" . ($volume->{is_saved} ? '' : '; backup: false');
			push @lines, sprintf '    %-8s %-2s [%s], from %s to %s', $_->{kind}, $_->{machine} // '', "@{ $_->{records} }",
				map { gmtime($_) =~ /(\S+:\S+)/ } @$_{qw(began ended)} for @{ $volume->{copies} };
		}
	}
	return join "\n", @lines, map { "the disk of $_ is $self->{disks}{$_}" } sort keys %{ $self->{disks} };
}

# --- records

sub request {
	my ($gateway, $url, $timeout_s) = @_;
	return HTTP::Tiny->new(timeout => $timeout_s, proxy => undef, http_proxy => undef)->get("http://$url", { peer => gateway_of $gateway });
}

# Returns the lines of a file in the volume, from its site.
sub read_lines {
	my ($volume, $file) = @_;
	my $response;
	my $answers = sub { ($response = request 'm1', "$volume->{host}/file/$volume->{name}/$file", 10)->{headers}{'x-name'} };
	happens $LIMIT_S, $answers or violation 'service-stays-down', "cannot read volume $volume->{name}: $response->{content}";
	return [ $response->{success} ? split ' ', $response->{content} : () ];
}

# Returns `migration` or `seed` for each run since the last call. `db` must run.
sub new_runs {
	my ($self) = @_;
	my @runs = map { s/-.*//r } grep { !$self->{known_runs}{$_}++ } @{ read_lines $self->{volumes}[0], 'runs' };
	note "these have run: @runs" if @runs;
	return @runs;
}

# `runs` are those since the last record.
sub count_runs {
	my ($self, @runs) = @_;
	$self->{migrated} = $self->{record} + 1 if grep { $_ eq 'migration' } @runs;
}

# Returns { machine, directory, records } for each volume that a running container mounts.
sub read_volumes {
	my ($self) = @_;
	my %found;
	for my $container (containers $self->{name}) {
		for my $volume (grep { $container->{mounts}{"/$_->{name}"} } @{ $self->{volumes} }) {
			my $name = $volume->{name};
			violation 'two-writers', "two containers mount volume $name" if $found{$name};
			$found{$name} = { machine => $container->{machine}, directory => $container->{mounts}{"/$name"},
				records => read_lines($volume, 'journal') };
		}
	}
	return \%found;
}

# Waits until each service has exactly its replicas, and answers.
sub await_replicas {
	my ($self) = @_;
	my $wanted = join ' ', sort map { ($_->{name}) x $_->{replicas} } @{ $self->{services} };
	my $running;
	my $serves = sub {
		$running = join ' ', sort map { $_->{service} } containers $self->{name};
		return $running eq $wanted && all { request('m1', "$_->{host}/", 2)->{success} } @{ $self->{services} };
	};
	happens $LIMIT_S, $serves, 0.5 or violation 'service-stays-down', "[$wanted] must run and answer, and [$running] run";
}

sub append {
	my ($self, $volume) = @_;
	my $response = request 'm1', "$volume->{host}/append/$self->{record}/$volume->{name}/journal", $LIMIT_S;
	violation 'service-stays-down', "cannot write to volume $volume->{name}: $response->{content}" if !$response->{success};
	push @{ $volume->{records} }, $self->{record};
}

# Compares each volume with the model, and writes the next record to it.
sub write_record {
	my ($self) = @_;
	my $volumes = $self->read_volumes;
	$self->count_runs($self->new_runs);
	$self->{record}++;
	for my $volume (@{ $self->{volumes} }) {
		my $found = $volumes->{ $volume->{name} } or violation 'service-stays-down', "no container mounts volume $volume->{name}";
		violation 'wrong-records', "volume $volume->{name} has [@{ $found->{records} }] in place of [@{ $volume->{records} }]"
			if "@{ $found->{records} }" ne "@{ $volume->{records} }";
		@$volume{qw(machine directory)} = @$found{qw(machine directory)};
		$self->append($volume);
	}
	note "record $self->{record} is written to " . join ', ', map { "$_->{name} on $_->{machine}" } @{ $self->{volumes} };
}

# --- steps

sub change {
	my $options = ref $_[0] ? shift : {};
	my $command = Command->ployzctl($options, @_)->agree->count;
	violation 'command-fails', "`$command->{text}` ends with $command->{code}, although nothing prevents it"
		if !$command->is_done && !lacks_only_outside_data($command);
	return $command;
}

# Whether a backup has saved all but the data in host paths and in the VOLUMEs of images.
sub lacks_only_outside_data {
	my ($command) = @_;
	my @errors = ($command->output =~ s/\s+/ /gr) =~ /ployzctl: (cannot [^;]*)/g;
	return $command->{code} == 6 && @errors && !grep { !/^cannot complete the backup: it lacks (host path|the image's VOLUME) / } @errors;
}

# Runs a command that leaves a copy of each volume, by default on the volume's machine.
sub copy_by {
	my ($copy, $volumes, @words) = @_;
	my $began = time;
	my $command = change @words;
	push @{ $_->{copies} }, { machine => $_->{machine}, %$copy, records => [ @{ $_->{records} } ], began => $began, ended => time }
		for @$volumes;
	return $command;
}

sub newest {
	my ($volume, $kind) = @_;
	return (grep { $_->{kind} eq $kind } @{ $volume->{copies} })[-1];
}

sub deploy {
	my ($self) = @_;
	my $file = "$ENV{WORK}/$self->{name}.yaml";
	my @driver = $self->{has}{btrfs} ? 'driver: btrfs' : ();
	write_file $file, "namespace: $self->{name}\nvolumes:\n",
		(map { "  $_->{name}: {" . join(', ', @driver, $_->{is_saved} ? () : 'backup: false') . "}\n" } @{ $self->{volumes} }),
		"services:\n", (map { $self->service_text($_) } @{ $self->{services} }), map { $self->task_text($_) } @{ $self->{tasks} };
	change qw(deploy --yes -f), $file;
}

# Changes the migration and the seed, so the copies that exist lack their runs.
sub release {
	my ($self) = @_;
	$self->{release}++;
	$self->deploy;
}

# Returns the step `release` if it changes anything.
sub releases {
	my ($self) = @_;
	return $self->has_migration || @{ $self->{tasks} } ? 'release' : ();
}

# With `pull: never`, the target must have the image.
sub migrate {
	my ($self) = @_;
	my ($db, $target) = ($self->{services}[0], shift @{ $self->{homes} });
	change { through => $db->{volumes}[0]{machine} }, qw(image push), $db->{image}, '--to', $target if $db->{image} ne $COMMON_IMAGE;
	copy_by { kind => 'old-copy' }, $db->{volumes}, 'migrate', "$self->{name}/db", '--to', $target, '--yes', '--leave-paths';
}

sub snapshot {
	my ($self) = @_;
	my $name = "after-$self->{record}";
	copy_by { kind => 'snapshot', name => $name }, $self->{volumes}, qw(volume snapshot), $self->{name}, '--name', $name;
}

sub standby_on {
	my ($self, $machine, $volume) = @_;
	copy_by { kind => 'standby', machine => $machine }, $volume ? [$volume] : $self->{volumes}, qw(volume standby),
		$volume ? "$self->{name}/$volume->{name}" : $self->{name}, '--on', $machine;
}

sub standby {
	my ($self) = @_;
	my $volume = pick @{ $self->{volumes} };
	my @free = other_than map { $_->{machine} } @{ $self->{volumes} };
	$self->standby_on(@free && chance(0.7) ? pick(@free) : (pick(other_than $volume->{machine}), $volume));
}

# Only Docker's directories are on disks that can fill up. The model does not have the space that an episode uses.
sub may_fill_disks {
	my ($self) = @_;
	return !$self->{episode} && !$self->{has}{podman} && !$self->{has}{btrfs};
}

# The machine of `db` may lack the space for the snapshot.
sub backup {
	my ($self) = @_;
	use_repository;
	fill_disk $self->{volumes}[0]{machine}, 'full' if $self->may_fill_disks && chance 0.15;
	copy_by { kind => 'backup', machine => undef }, [ grep { $_->{is_saved} } @{ $self->{volumes} } ], qw(offsite backup),
		chance(0.3) ? $self->{name} : ();
	free_disks;
}

# Returns one volume or the namespace to the last backup, or a volume to a snapshot on its machine.
sub restore {
	my ($self) = @_;
	my @saved = grep { newest $_, 'backup' } @{ $self->{volumes} };
	my @choices = map { [ 'backup', [$_], qw(offsite restore), "$self->{name}/$_->{name}" ] } @saved;
	push @choices, [ 'backup', \@saved, qw(offsite restore), $self->{name} ] if @saved;
	for my $volume (@{ $self->{volumes} }) {
		my $snapshot = newest $volume, 'snapshot';
		push @choices, [ 'snapshot', [$volume], qw(volume restore), "$self->{name}/$volume->{name}", $snapshot->{name} ]
			if $snapshot && $snapshot->{machine} eq $volume->{machine};
	}
	return $self->snapshot if !@choices;
	my ($kind, $volumes, @words) = pick_list @choices;
	my $began = time;
	my $command = copy_by { kind => 'old-copy' }, $volumes, @words, '--yes';
	$_->{records} = [ @{ newest($_, $kind)->{records} } ] for @$volumes;
	my $output = $command->output =~ s/\s+/ /gr;
	while ($output =~ /refreshes the standby of volumes? (.*?) on machine (m\d)/g) {
		my ($names, $machine) = ($1, $2);
		next if $output =~ /cannot refresh the standby of volumes? \Q$names\E on machine $machine/;
		push @{ $_->{copies} },
			{ kind => 'standby', machine => $machine, records => [ @{ $_->{records} } ], began => $began, ended => time }
			for grep { $names =~ /\b$_->{name}\b/ } @{ $self->{volumes} };
	}
}

# The new deploy could place `cache` on another machine than the victim.
sub down_and_up {
	my ($self) = @_;
	return $self->standby if $self->{has}{'image-volume'};
	change qw(ns rm), $self->{name}, '--yes';
	$self->deploy;
}

# Limits one service to the machines on which it runs, and perhaps one more.
sub pin {
	my ($self) = @_;
	my $service = pick grep { $_->{name} ne 'cache' } @{ $self->{services} };
	my @machines = uniq map { $_->{machine} } grep { $_->{service} eq $service->{name} } containers $self->{name};
	$service->{placement} = [ @machines, grep { defined } pick undef, other_than @machines ];
	$self->deploy;
}

# --- the history

# No restore follows the release, because a restore may undo a migration.
sub random_steps {
	my ($self) = @_;
	my @steps = map { pick qw(standby standby standby backup backup migrate migrate snapshot down_and_up) } 1 .. pick 2, 3, 3, 4;
	my ($source) = grep { $steps[$_] =~ /backup|snapshot/ } keys @steps;
	splice @steps, pick($source + 1 .. @steps), 0, 'restore' if defined $source && chance 0.4;
	splice @steps, $steps[-1] ne 'restore' && chance(0.35) ? -1 : scalar @steps, 0, $self->releases;
	return @steps, chance(0.3) ? 'pin' : ();
}

sub permit_paths {
	my ($self) = @_;
	my @paths = map { ($_->{switch} ? "$_->{switch}:ro" : (), $_->{written_path} // ()) } @{ $self->{services} };
	mkdir $_ or die "cannot create $_: $!\n" for map { s/:ro$//r } @paths;
	change qw(ns policy), $self->{name}, 'host_paths=' . join ',', @paths if @paths;
}

# Deploys `db` on this machine, and then allows every machine. An episode begins with all services there; otherwise most
# of the others are on the victim.
sub begin {
	my ($self, $home) = @_;
	my ($victim, $db, @others) = ($self->{victim}, @{ $self->{services} });
	$_->{placement} = pick [$victim], [$victim], [ $_->{replicas} > 1 ? members : pick other_than $victim ] for @others;
	$_->{placement} = [$home] for $db, $self->{episode} ? @others : ();
	my $built = pick grep { @{ $_->{placement} } == 1 && $_->{name} ne 'cache' } $db, @others;
	$built->{image} = import_image $built->{placement}[0], $self->{name}, "LABEL for=$self->{name}" if chance 0.4;
	for my $cache (grep { $_->{name} eq 'cache' } @others) {
		@$cache{qw(placement image)} = ([$victim], import_image 'm1', "$self->{name}-cache", 'VOLUME /cache');
		change qw(image push), $cache->{image}, map { ('--to', $_) } other_than 'm1';
	}
	$_->{placement} = [ pick $home, members ] for @{ $self->{tasks} };
	$self->permit_paths;
	$self->deploy;
	delete $_->{placement} for $db, @others, @{ $self->{tasks} };
	$self->deploy;
	$self->write_record;
}

sub run_steps {
	my ($self, @steps) = @_;
	for my $step (@steps) {
		$self->$step;
		$self->write_record;
	}
}

# The migrations mostly end on the victim.
sub run_history {
	my ($self) = @_;
	my @steps = $self->random_steps;
	my @small = $self->may_fill_disks && chance(0.6) ? @{ $self->{survivors} } : ();
	my $disks = $self->{disks} = { map { $_ => pick qw(tight full) } grep { chance 0.8 } @small };
	my $homes = $self->{homes} = [ chance(0.9) ? $self->{victim} : pick @{ $self->{survivors} } ];
	unshift @$homes, pick other_than $homes->[0] for grep { $_ eq 'migrate' } @steps;
	$self->begin(shift @$homes);
	add_ballast $self->{volumes}[0]{directory} if %$disks;
	$self->run_steps(@steps);
	fill_disk $_, $disks->{$_} for sort keys %$disks;
}

1;
