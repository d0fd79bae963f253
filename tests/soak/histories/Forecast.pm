# Compares a loss in the answer of `ployzctl risk` with what has followed, and with the copies that existed (pure).
#
# Each function takes the application as it was before the loss (see Application.pm), the loss, and an observation. It
# returns the misses, each as [ KIND, TEXT ].
package Forecast;
use strict;
use warnings;
use List::Util qw(all any first max);
use Time::Local 'timegm';

sub service_row {
	my ($app, $loss, $service) = @_;
	return first { $_->{namespace} eq $app->{name} && $_->{service} eq $service->{name} } @{ $loss->{services} // [] };
}

sub volume_row {
	my ($app, $loss, $volume) = @_;
	return first { $_->{namespace} eq $app->{name} && $_->{volume} eq $volume->{name} } @{ $loss->{volumes} // [] };
}

# Whether the answer states that the service needs another one, and that this one stays down. No new replica starts then.
sub lacks_dependency {
	my ($app, $loss, $service) = @_;
	my $row = service_row $app, $loss, $service;
	my $needed = $row && $row->{needs} && service_row $app, $loss, { name => $row->{needs} };
	return $needed && !$needed->{recovered};
}

# The predicted number of replicas; `moment` is `left` or `recovered`. A service that is not listed loses none.
sub replicas {
	my ($app, $loss, $service, $moment) = @_;
	my $row = service_row $app, $loss, $service;
	$moment = 'left' if lacks_dependency $app, $loss, $service;
	return $row ? $row->{$moment} // 0 : $service->{replicas};
}

# `sites` has { replicas, answers } for each service: the containers that run, and the gateways through which it answers.
sub site_misses {
	my ($app, $loss, $moment, $sites) = @_;
	my @misses;
	for my $service (@{ $app->{services} }) {
		my ($name, $row) = ($service->{name}, service_row $app, $loss, $service);
		my ($count, $site) = (replicas($app, $loss, $service, $moment), $sites->{$name});
		push @misses, "$name runs $site->{replicas} replicas, but `$moment` is $count" if $site->{replicas} != $count;
		push @misses, "$name answers through $site->{answers} gateways, but `$moment` is $count"
			if $site->{answers} != ($count ? @{ $app->{survivors} } : 0);
		push @misses, "the route of $name is not named" if $row && !any { /^\Q$service->{host}\E\b/ } @{ $row->{routes} // [] };
		push @misses, "$name stays down, but the recovery is `complete`" if $moment eq 'recovered' && !$count && $loss->{complete};
	}
	return map { [ 'sites-mispredicted', $_ ] } @misses;
}

# Whether the service's front page must work. The schema is in `db`.
sub has_page {
	my ($service, $sites) = @_;
	return $sites->{ $service->{name} }{replicas} && (!$service->{needs_schema} || $sites->{db}{replicas});
}

# `pages` of a site is the number of gateways through which its front page works.
sub page_misses {
	my ($app, $sites) = @_;
	my @running = grep { has_page $_, $sites } @{ $app->{services} };
	return map { [ 'page-fails', "the page of $_->{name} works through only $sites->{ $_->{name} }{pages} gateways" ] }
		grep { $sites->{ $_->{name} }{pages} != @{ $app->{survivors} } } @running;
}

# --- migrations

sub announces_migration {
	my ($app, $loss) = @_;
	return any { /^\Q$app->{name}\E: .*runs again/ } @{ $loss->{notes} // [] };
}

# `runs` has `migration` or `seed` for each run during the failover. page_misses() finds a migration that is missing.
sub run_misses {
	my ($app, $loss, $found, @runs) = @_;
	my $count = grep { $_ eq 'migration' } @runs;
	my $is_due = $app->{migrated} && any { !grep { $_ == $app->{migrated} } @{ $_->{records} } } values %$found;
	my @misses;
	push @misses, [ 'migration-mispredicted', "the migration has run $count times, unlike in the notes" ]
		if $count xor announces_migration $app, $loss;
	push @misses, [ 'needless-run', 'the migration has run, although every volume has its last run' ] if $count && !$is_due;
	push @misses, [ 'needless-run', "the migration has run $count times" ] if $count > 1;
	push @misses, [ 'needless-run', 'the seed has run again' ] if @runs > $count;
	return @misses;
}

# --- host paths and published ports

# Returns the words of the command with --leave-paths that the answer gives for `db` or its volumes, if any.
sub leave_paths_step {
	my ($app, $loss) = @_;
	my $db = $app->{services}[0];
	my @rows = grep { defined } service_row($app, $loss, $db), map { volume_row $app, $loss, $_ } @{ $db->{volumes} };
	my @reasons = map { ($_->{reason} // (), @{ $_->{refused} // [] }) } @rows;
	return split ' ', ("@reasons" =~ /`ployzctl (failover \S+ --leave-paths)`/)[0] // '';
}

# Only --leave-paths moves a service that can write to a host path, and only with a volume.
sub path_misses {
	my ($app, $loss, $sites, $leaves_paths) = @_;
	my @misses;
	for my $service (grep { $_->{written_path} && $app->{lost}{ $_->{name} } } @{ $app->{services} }) {
		push @misses, "the host path of $service->{name} is not named as lost"
			if !any { /^host path \Q$service->{written_path}\E / } @{ $loss->{uncopied} // [] };
		push @misses, "$service->{name} has left its host path without consent"
			if $sites->{ $service->{name} }{replicas} && !($leaves_paths && @{ $service->{volumes} });
	}
	return map { [ 'path-left-silently', $_ ] } @misses;
}

sub port_miss {
	my ($app, $loss, $outcome, $service) = @_;
	my ($name, $port) = @$service{qw(name host_port)};
	my $machine = $outcome->{after}{$name}{port} or return [ 'page-fails', "port $port of $name answers on no machine" ];
	return if $outcome->{before}{$name}{replicas};
	my $row = service_row $app, $loss, $service;
	return [ 'port-not-named', "the answer does not move port $port to $machine" ]
		if !any { $_->{port} == $port && "@{ $_->{to} // [] }" eq $machine } @{ $row->{ports} // [] };
	return if $outcome->{output} =~ /\b$port\b.*\b$machine\b/;
	return [ 'port-not-named', "the failover does not name port $port with $machine" ];
}

# `outcome` has the `output` of the failover, and the sites `before` and `after` it. `port` of a site is the machine on
# which its published port answers.
sub port_misses {
	my ($app, $loss, $outcome) = @_;
	return map { port_miss $app, $loss, $outcome, $_ }
		grep { $_->{host_port} && $outcome->{after}{ $_->{name} }{replicas} } @{ $app->{services} };
}

# --- the command

# `failover` is the only command, and is omitted only if it has nothing to do.
sub command_misses {
	my ($app, $loss) = @_;
	my $has_work = !$loss->{changes} || any { ($_->{recovered} // 0) > ($_->{left} // 0) } @{ $loss->{services} // [] };
	my ($printed, $wanted) = (join('; ', @{ $loss->{commands} // [] }), $has_work ? "ployzctl failover $loss->{machines}[0]" : '');
	return $printed eq $wanted ? () : [ 'commands-mispredicted', "the commands are [$printed] in place of [$wanted]" ];
}

# One deploy brings everything back. A second one restarts the surviving replicas whose dependency has moved. The slot
# of a task moves without a new process, so only the answer shows that.
sub expected_revisions {
	my ($app, $loss, $before, $after) = @_;
	my $moves_task = any { ($_->{recovered} // 0) > ($_->{left} // 0) } map { service_row($app, $loss, $_) // () } @{ $app->{tasks} // [] };
	my %has_returned = map { $_ => 1 } grep { $after->{$_}{replicas} > $before->{$_}{replicas} } keys %$after;
	my @needed = map { @{ $_->{depends_on} // [] } } grep { $before->{ $_->{name} }{replicas} } @{ $app->{services} };
	return 0 if !%has_returned && !$moves_task;
	return (any { $has_returned{$_} } @needed) ? 2 : 1;
}

# `outcome` has the exit `code` of the failover, the number of its `revisions`, the sites `before` and `after` it, and
# `is_unmigrated` if its migration has failed. It uses the observed volumes in place of the answer.
sub outcome_misses {
	my ($app, $loss, $outcome, $found) = @_;
	my ($before, $after) = @$outcome{qw(before after)};
	my $is_back = (all { $after->{ $_->{name} }{replicas} >= $_->{replicas} } @{ $app->{services} }) &&
		all { $found->{ $_->{name} } } @{ $app->{volumes} };
	my $code = $is_back && !$outcome->{is_unmigrated} ? 0 : 6;
	my $revisions = expected_revisions $app, $loss, $before, $after;
	my @misses;
	push @misses, [ 'wrong-exit-code', "the failover ends with $outcome->{code} in place of $code" ] if $outcome->{code} != $code;
	push @misses, [ 'wrong-revisions', "the failover makes $outcome->{revisions} revisions in place of $revisions" ]
		if $outcome->{revisions} != $revisions;
	return @misses;
}

# `is_lost` is whether the victim has the container of `cache`.
sub image_volume_misses {
	my ($app, $loss, $is_lost) = @_;
	my $is_named = any { m{VOLUME /cache of service \Q$app->{name}\E/cache$} } @{ $loss->{uncopied} // [] };
	return if $is_lost ? $is_named && !$loss->{complete} : !$is_named;
	return [ 'records-mispredicted', "the image's VOLUME is " . ($is_lost ? 'lost' : 'not lost') . ', unlike in the answer' ];
}

# --- records

sub seconds_of {
	my ($time) = @_;
	my ($year, $month, @rest) = $time =~ /^(\d+)-(\d+)-(\d+)T(\d+):(\d+):(\d+)(?:\.\d+)?Z$/ or die "$time is not a time in UTC\n";
	return timegm reverse(@rest), $month - 1, $year;
}

# The records of each copy that the row can mean. Times have only whole seconds.
sub predicted_records {
	my ($app, $volume, $row) = @_;
	return [] if $row->{copy} eq 'none';
	my $taken = $row->{taken} && seconds_of $row->{taken};
	return map { $_->{records} } grep {
		$_->{kind} eq $row->{copy} && ($_->{machine} // '') ne $app->{victim} &&
			(!$taken || $_->{began} <= $taken && $taken <= $_->{ended})
	} @{ $volume->{copies} };
}

sub volume_miss {
	my ($app, $loss, $volume, $found) = @_;
	my $row = volume_row $app, $loss, $volume;
	my $has = $found ? "has [@{ $found->{records} }] on $found->{machine}" : 'is not back';
	if ($volume->{machine} ne $app->{victim}) {
		return "is listed, but was on $volume->{machine}" if $row;
		return if $found && "@{ $found->{records} }" eq "@{ $volume->{records} }";
		return "$has, but was not lost and had [@{ $volume->{records} }]";
	}
	return 'was lost, but is not listed' if !$row;
	return if !$found && $row->{copy} eq 'none' && !$row->{to};
	return "$has, but `to` is " . ($row->{to} // 'missing') if !$found || $found->{machine} ne ($row->{to} // '');
	return "$has, but only a volume with `backup: false` may start empty" if $row->{copy} eq 'none' && $volume->{is_saved};
	my @predicted = predicted_records $app, $volume, $row;
	return if any { "@$_" eq "@{ $found->{records} }" } @predicted;
	return "$has, but the predicted copy ($row->{copy}) " . (join(' or ', map { "has [@$_]" } @predicted) || 'was never made');
}

# `found` has { machine, records } for each volume that exists after the commands.
sub record_misses {
	my ($app, $loss, $found) = @_;
	return map {
		my $name = $_->{name};
		map { [ 'records-mispredicted', "volume $name $_" ] } volume_miss $app, $loss, $_, $found->{$name}
	} @{ $app->{volumes} };
}

# --- better recoveries

# The ranks of an empty volume, and of none.
my ($EMPTY, $NOTHING) = (0, -1);

# The number of the volume's records that the copy has. Records that a restore has discarded lower the rank by a half.
sub rank {
	my ($volume, $copy) = @_;
	return $NOTHING if !$copy;
	my %is_current = map { $_ => 1 } @{ $volume->{records} };
	my $count = grep { $is_current{$_} } @{ $copy->{records} };
	return $count < @{ $copy->{records} } ? $count - 0.5 : $count;
}

# A standby or a snapshot can itself become the volume on its machine. With space for it, any copy can go to any machine.
sub newest_on {
	my ($app, $volume, $machine) = @_;
	my $has_space = ($app->{disks}{$machine} // '') ne 'full';
	my @usable = grep { $has_space || $_->{kind} =~ /standby|snapshot/ && $_->{machine} eq $machine }
		grep { ($_->{machine} // '') ne $app->{victim} } @{ $volume->{copies} };
	return max $volume->{is_saved} ? $NOTHING : $EMPTY, map { rank $volume, $_ } @usable;
}

sub permitted {
	my ($app, $service) = @_;
	my %is_named = map { $_ => 1 } @{ $service->{placement} // $app->{survivors} };
	return grep { $is_named{$_} } @{ $app->{survivors} };
}

# The volumes of a service must meet on one machine. That is better if one volume is newer there, and none is older.
# A placement is adapted only if it permits no machine.
sub better_machine {
	my ($app, $service, $runs, $found) = @_;
	my @volumes = @{ $service->{volumes} };
	my @got = map { rank $_, $runs && $found->{ $_->{name} } } @volumes;
	my @permitted = permitted $app, $service;
	for my $machine (@permitted ? @permitted : @{ $app->{survivors} }) {
		my @best = map { newest_on $app, $_, $machine } @volumes;
		next if any { $best[$_] == $NOTHING || $best[$_] < $got[$_] } keys @best;
		my $newer = first { $best[$_] > $got[$_] } keys @best;
		return "$service->{name} could run on $machine, with a better copy of volume $volumes[$newer]{name}" if defined $newer;
	}
	return;
}

# Uses only the test's own model, and not the answer.
sub better_recoveries {
	my ($app, $sites, $found) = @_;
	my @misses;
	for my $service (@{ $app->{services} }) {
		my $runs = $sites->{ $service->{name} }{replicas};
		if (@{ $service->{volumes} }) {
			push @misses, map { [ 'newer-copy-exists', $_ ] } better_machine $app, $service, $runs, $found;
		} elsif (!$runs && !$service->{written_path} && permitted($app, $service) &&
			all { $sites->{$_}{replicas} } @{ $service->{depends_on} // [] }) {
			push @misses, [ 'service-stays-down', "$service->{name} has no volume, and could run on another machine" ];
		}
	}
	return @misses;
}

1;
