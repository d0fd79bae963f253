# A namespace of the current pattern: its manifest, its clients, and what the model knows about it.
#
#   contents    the contents (Model.pm) of which its live copy has one; several while an outcome is unknown
#   machine     where it ran when it was last judged, and `copy`, on which copy
#   captures    its snapshots and standbys, oldest first: { name, machine, copies, contents, is_certain }
#   backups     the contents of which its last off-site backup has one
#   given_up    the records whose deletion an operator has confirmed
#   lost        the contents that failovers have left behind; `volume prune` must keep them
#   fences      { copy, from, to }: no process may start on the copy in this time
#   tolerated   functions that accept a writer beside an earlier one
package Namespace;
use strict;
use warnings;
use Cluster;
use Command;
use History;
use Model;

my @all;

# The settings of the manifest:
#
#   image, placement   as in the manifest
#   volume             the keys of the volume; without this setting, /data is the image's VOLUME
#   services           the names of the services, of which `writers` mount the volume; the first writer has the route
#   pre_deploy         the exit code of a pre_deploy command
#   secret             whether the services have a secret
sub new {
	my ($class, %settings) = @_;
	my $letter = chr(ord('a') + @all);
	my $self = bless {
		name => 'h' . History::seed() . $letter, letter => $letter, version => 0,
		image => 'journal:1', volume => '', services => ['db'], writers => ['db'],
		contents => [], captures => [], backups => [], given_up => {}, lost => [], fences => [], tolerated => [], clients => {},
		%settings,
	}, $class;
	push @all, $self;
	return $self;
}

sub all { return @all }
sub forget_all { @all = () }

sub named {
	my ($word) = @_;
	my $name = ($word // '') =~ s{/.*}{}r;
	return (grep { $_->{name} eq $name } @all)[0];
}

sub volume { return "$_[0]{name}/data" }
sub service { return "$_[0]{name}/$_[0]{writers}[0]" }

sub service_text {
	my ($self, $service) = @_;
	my $name = $self->{name};
	my @keys = (
		"image: $self->{image}", 'pull: never', 'restart: always', 'stop_grace: 1s',
		"command: [/bin/testsvc, --name, $name/$service]", 'ports: {http: {port: 8080}}',
		'ready: {http: {port: http, path: /health}, interval: 500ms}',
		"env: {VERSION: '$self->{version}'" . ($self->{secret} ? ', KEY: {secret: key}}' : '}'),
	);
	push @keys, "routes: [{http: {port: http, hosts: [$name.test]}}]" if $service eq $self->{writers}[0];
	push @keys, 'mounts: [{volume: data, target: /data}]'
		if defined $self->{volume} && grep { $_ eq $service } @{ $self->{writers} };
	push @keys, "placement: {machines: [$self->{placement}]}" if $self->{placement};
	push @keys, "pre_deploy: {command: [/bin/testsvc, --name, $name/pre_deploy, --start-after, '700', --exit, '$self->{pre_deploy}']}"
		if defined $self->{pre_deploy};
	return "  $service:\n", map { "    $_\n" } @keys;
}

# Writes the manifest, and returns the name of its file.
sub manifest {
	my ($self) = @_;
	my $file = "$ENV{WORK}/$self->{name}." . ++$self->{manifests} . '.yaml';
	write_file $file, "namespace: $self->{name}\n", defined $self->{volume} ? "volumes: {data: {$self->{volume}}}\n" : (),
		"services:\n", map { $self->service_text($_) } @{ $self->{services} };
	note "manifest of $self->{name}: " . join '; ', "writers @{ $self->{writers} }",
		map { "$_ $self->{$_}" } grep { length $self->{$_} } qw(version image volume placement pre_deploy secret);
	return $file;
}

# --- clients

sub start_clients {
	my ($self) = @_;
	for my $machine (members) {
		$self->{clients}{$machine} //= Command->spawn({}, $^X, 'tests/soak/histories/client.pl', $self->{name},
			$self->{letter} . substr($machine, 1), gateway_of $machine);
	}
}

# The records of all namespaces, by name.
sub records {
	my %records;
	for my $space (@all) {
		for my $gateway (keys %{ $space->{clients} }) {
			my $client = $space->{clients}{$gateway};
			die 'a client has exited: ' . $client->output . "\n" if $client->has_ended;
			for ($client->output =~ /^(.*)\n/mg) {
				my ($event, $name, $time) = /^(sent|acked) (\S+) (\S+)$/ or die "a client prints: $_\n";
				$records{$name} //= { name => $name, namespace => $space->{name}, gateway => $gateway };
				$records{$name}{$event} = $time;
			}
		}
	}
	return \%records;
}

sub acked {
	my ($self) = @_;
	return grep { $_->{namespace} eq $self->{name} && defined $_->{acked} } values %{ records() };
}

# --- snapshots and standbys

# The captures of this name that are on the disk of a machine that is up, newest first.
sub captures {
	my ($self, $name) = @_;
	my %exists = map { $_ => 1 } copies $self->{name};
	return grep {
		(!defined $name || $_->{name} eq $name) && state_of($_->{machine}) eq 'up' && grep { $exists{$_} } @{ $_->{copies} }
	} reverse @{ $self->{captures} };
}

# The contents of which the newest capture of this name has one.
sub newest {
	my ($self, $name, $machine) = @_;
	my @contents;
	for my $capture (grep { !$machine || $_->{machine} eq $machine } $self->captures($name)) {
		push @contents, @{ $capture->{contents} };
		last if $capture->{is_certain};
	}
	return @contents;
}

1;
