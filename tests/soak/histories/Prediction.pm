# The pattern `prediction`: saves the answer of `risk`, destroys the machine, and runs `failover`.
package Prediction;
use strict;
use warnings;
use Application;
use Cluster;
use Command;
use Forecast;
use History;
use JSON::PP;
use List::Util qw(any first);
use Rewind;

# The time in which the gateways and the stores must have followed a loss or a command.
my $SETTLE_S = 60;

# Ends the pattern if there is a miss.
sub report {
	my @misses = @_;
	return if !@misses;
	Command->query(@$_)->show for ['doctor'], ['ps'], [qw(volume ls -o wide)];
	violation $misses[0][0], join '; ', map { $_->[1] } @misses;
}

# Runs `risk` or a dry run, which may exit with up to `code_max`. Returns the loss, with the names of the machines in place
# of their ids.
sub ask {
	my ($app, $code_max, @words) = @_;
	my $file = "$ENV{WORK}/$app->{name}.risk.json";
	unlink $file;
	note 'the model', $app->text;
	my $command = Command->ployzctl({ through => pick(machines_up), stdout => $file }, @words, '--json')->await->show;
	report [ 'command-fails', "`$command->{text}` ends with $command->{code}: " . read_file $file ] if $command->{code} > $code_max;
	my $answer = read_file $file;
	note 'the prediction', $answer =~ s/(?=\{"namespace"|"(?:volumes|uncopied|commands|problems)")/\n/gr;
	my $loss = decode_json $answer;
	$loss = $loss->{losses}[0] if $loss->{losses};
	$_->{to} &&= machine_name $_->{to} for @{ $loss->{volumes} // [] };
	$_->{to} &&= [ map { machine_name $_ } @{ $_->{to} } ] for map { @{ $_->{ports} // [] } } @{ $loss->{services} // [] };
	return $loss;
}

sub predict {
	my ($app) = @_;
	my $loss = ask $app, 0, 'risk', $app->{victim};
	report Forecast::command_misses($app, $loss);
	return $loss;
}

# Notes which services have a container on the victim. It must be up.
sub locate_services {
	my ($app) = @_;
	$app->{lost} = { map { $_->{service} => 1 } grep { $_->{machine} eq $app->{victim} } containers $app->{name} };
}

# A gateway holds the requests for a site without an instance, so these get little time.
sub observe_sites {
	my ($app) = @_;
	my @containers = containers $app->{name};
	my %sites;
	for my $service (@{ $app->{services} }) {
		my $replicas = grep { $_->{service} eq $service->{name} } @containers;
		my $answers = grep { Application::request($_, "$service->{host}/health", $replicas ? 2 : 0.2)->{success} } machines_up;
		my $port = $service->{host_port} &&
			first { Application::request($_, "$service->{host}:$service->{host_port}/health", 2)->{success} } machines_up;
		$sites{ $service->{name} } = { replicas => $replicas, answers => $answers, port => $port };
	}
	return \%sites;
}

sub judge_sites {
	my ($app, $loss, $moment) = @_;
	my ($sites, @misses);
	happens $SETTLE_S, sub { !(@misses = Forecast::site_misses($app, $loss, $moment, $sites = observe_sites $app)) }, 0.5;
	note "replicas $moment: " . join ', ', map { "$_ $sites->{$_}{replicas}" } sort keys %$sites;
	report @misses;
	return $sites;
}

# The command has waited for the pages, so each gateway gets only one request for each.
sub judge_pages {
	my ($app, $sites) = @_;
	for my $service (grep { Forecast::has_page($_, $sites) } @{ $app->{services} }) {
		my @responses = map { Application::request($_, "$service->{host}/", 10) } machines_up;
		$sites->{ $service->{name} }{pages} = grep { $_->{success} } @responses;
		note "the page of $service->{name} answers @{[ map { $_->{status} } @responses ]}",
			join '', map { $_->{content} } grep { !$_->{success} } @responses;
	}
	report Forecast::page_misses($app, $sites);
}

sub judge_changes {
	my ($app, $loss, $has_quorum) = @_;
	my $command;
	my $changes = sub { !($command = Command->ployzctl({ input => 'sesame' }, qw(secret set), "$app->{name}/key")->await)->{code} };
	my $has_changed = happens $has_quorum ? $SETTLE_S : 0, $changes, 0.5;
	$command->show;
	report [ 'changes-mispredicted', "`$command->{text}` ends with $command->{code}, but `changes` is " . ($loss->{changes} ? 'true' : 'false') ]
		if $has_changed xor $loss->{changes};
}

sub revision {
	my ($app) = @_;
	my $command = Command->query(qw(--json ns show), $app->{name});
	return ($command->output =~ /"revision":(\d+)/)[0] // violation 'command-fails', 'cannot read the revision: ' . $command->output;
}

sub fail_over {
	return Command->ployzctl({ through => pick(machines_up), terminal => 1 }, 'failover', @_)->agree->count;
}

sub require_step {
	my ($command, @words) = @_;
	report [ 'no-next-step', "`$command->{text}` does not print `ployzctl @words`" ] if !any { "@$_" eq "@words" } $command->next_steps;
}

# Follows the step that the failover has printed for its failed migration.
sub repeat_migration {
	my ($app, $failover) = @_;
	my @step = ('restart', $app->{has}{once} ? "$app->{name}/migration" : ("$app->{name}/web", '--pre-deploy'));
	require_step $failover, @step;
	Application::change({ terminal => 1 }, @step);
	report [ 'next-step-fails', "`ployzctl @step` does not run the migration" ] if !any { $_ eq 'migration' } $app->new_runs;
	tally 'recovery with a failed migration';
}

sub continue_with {
	my ($app, $found) = @_;
	%$_ = (%$_, %{ $found->{ $_->{name} } // {} }) for @{ $app->{volumes} };
}

# Runs one failover with these arguments, also if it has nothing to do. `revision` is the one before it. Returns the
# command, the sites and the volumes.
sub judge_command {
	my ($app, $loss, $revision, @arguments) = @_;
	my $failure = $app->{has}{'failed-migration'} && "$app->{services}[0]{switch}/fail";
	my %outcome = (before => judge_sites $app, $loss, 'left');
	write_file $failure if $failure;
	my $command = fail_over @arguments;
	unlink $failure if $failure;
	@outcome{qw(code output)} = ($command->{code}, $command->output);
	$outcome{after} = judge_sites $app, $loss, 'recovered';
	$outcome{revisions} = revision($app) - $revision;
	my $found = $app->read_volumes;
	note "volume $_ has [@{ $found->{$_}{records} }] on $found->{$_}{machine}" for sort keys %$found;
	my @runs = $found->{data} ? $app->new_runs : ();
	$outcome{is_unmigrated} = $failure && @runs;
	report Forecast::record_misses($app, $loss, $found), Forecast::outcome_misses($app, $loss, \%outcome, $found),
		Forecast::path_misses($app, $loss, $outcome{after}, @arguments > 1), Forecast::port_misses($app, $loss, \%outcome),
		$found->{data} ? Forecast::run_misses($app, $loss, $found, @runs) : ();
	tally 'recovery with a repeated migration' if @runs;
	tally 'recovery with a moved port' if any { $outcome{after}{$_}{port} && !$outcome{before}{$_}{port} } keys %{ $outcome{after} };
	$app->count_runs(@runs);
	repeat_migration $app, $command if $outcome{is_unmigrated};
	judge_pages $app, $outcome{after};
	return ($command, $outcome{after}, $found);
}

# Runs the command of `risk`, and then the one with --leave-paths if both print it. Returns the volumes.
sub judge_failover {
	my ($app, $loss, $revision) = @_;
	my ($command, $sites, $found) = judge_command $app, $loss, $revision, $loss->{machines}[0];
	if (my ($verb, @arguments) = map { $_ eq $loss->{machines}[0] ? $app->{victim} : $_ } Forecast::leave_paths_step($app, $loss)) {
		require_step $command, $verb, @arguments;
		local $app->{volumes} = [ map { +{ %$_ } } @{ $app->{volumes} } ];
		continue_with $app, $found;
		$loss = ask $app, 1, $verb, @arguments, '--dry-run';
		($command, $sites, $found) = judge_command $app, $loss, revision($app), @arguments;
		report [ 'next-step-fails', "db stays down after `$command->{text}`" ] if !$sites->{db}{replicas};
		tally 'recovery with --leave-paths';
	}
	report Forecast::better_recoveries($app, $sites, $found);
	return $found;
}

sub lose_victim {
	my ($app) = @_;
	locate_services $app;
	destroy_machine $app->{victim};
	await_silence $app->{victim};
}

# --- episodes

# Adds the copies that an attempt has left to the model. They have the age of their data.
sub add_leftovers {
	my ($app, $volume, $existed) = @_;
	my $standby = Application::newest($volume, 'standby');
	my @keepers = grep { any { !$existed->{$_} } keys %{ journals $_, $app->{name}, $volume->{name} } } machines_up;
	push @{ $volume->{copies} }, { %$standby, kind => 'old-copy', machine => $_ } for @keepers;
	$app->{has}{'leftover-copy'} = 1 if @keepers;
}

# The victim is destroyed, and `db` does not start on its standby. A backup is mostly newer.
sub failed_attempt {
	my ($app) = @_;
	my $db = $app->{services}[0];
	$app->begin($app->{victim});
	$app->standby_on(pick @{ $app->{survivors} });
	$app->write_record;
	$app->run_steps('backup') if chance 0.8;
	$app->run_steps($app->releases);
	lose_victim $app;
	my %existed = map { %{ journals $_, $app->{name}, '' } } machines_up;
	write_file "$db->{switch}/off";
	my $command = fail_over $app->{victim}, '--no-backup', $db->{written_path} ? '--leave-paths' : ();
	report [ 'wrong-exit-code', "the failover ends with $command->{code}, although db cannot start" ] if $command->{code} != 6;
	unlink "$db->{switch}/off";
	add_leftovers $app, $_, \%existed for @{ $db->{volumes} };
	my $found = $app->read_volumes;
	for my $volume (map { @{ $_->{volumes} } } grep { $_ != $db } @{ $app->{services} }) {
		report [ 'service-stays-down', "volume $volume->{name} is not back on its standby, although only db fails" ]
			if "@{ $found->{ $volume->{name} }{records} // [] }" ne "@{ Application::newest($volume, 'standby')->{records} }";
	}
	continue_with $app, $found;
}

sub rewound_disk {
	my ($app) = @_;
	$app->begin($app->{victim});
	Rewind::run($app);
	$app->run_steps(pick_list([], [], ['standby'], ['backup']), $app->releases);
}

# Another failover comes first, and its machine returns with the writes that it has discarded.
sub returning_machine {
	my ($app) = @_;
	my $away = (first { $_ ne 'm1' } @{ $app->{survivors} }) // $app->{victim};
	$app->begin($away);
	$app->run_steps('backup') if chance 0.3;
	$app->standby_on($away eq $app->{victim} ? 'm1' : $app->{victim});
	$app->release if $app->releases;
	my $began = time;
	$app->write_record;
	{
		local @$app{qw(victim survivors)} = ($away, [ Application::other_than($away) ]);
		my ($loss, $revision) = (predict($app), revision $app);
		locate_services $app;
		break_machine $away, 'kill';
		my %left = (kind => 'old-copy', machine => $away, began => $began, ended => time);
		await_silence $away;
		my $found = judge_failover $app, $loss, $revision;
		push @{ $_->{copies} }, { %left, records => $_->{records} } for @{ $app->{volumes} };
		continue_with $app, $found;
	}
	repair_machine $away;
	Application::change(qw(deploy sweep --wait 1m), $app->{name});
	$app->await_replicas;
	$app->write_record;
	$app->{homes} = [ $app->{victim} ];
	$app->run_steps($app->{volumes}[0]{machine} eq $app->{victim} ? pick_list([], [], ['standby'], ['pin']) : 'migrate');
}

my %EPISODES = ('failed-attempt' => \&failed_attempt, 'rewound-disk' => \&rewound_disk, 'returning-machine' => \&returning_machine);

# --- the pattern

# Exit code 8 in the first seconds after the loss of a store asks for a repetition after 10 s.
sub remove_victim {
	my ($app) = @_;
	my @words = (qw(machine rm --force --yes), $app->{victim});
	my $command = Command->ployzctl({}, @words)->await->count;
	return if $command->is_done;
	violation 'command-fails', "`$command->{text}` ends with $command->{code}" if $command->{code} != 8;
	pause 10;
	Application::change(@words);
}

sub clean_up {
	my ($app) = @_;
	free_disks;
	remove_victim $app;
	replace_machine $app->{victim}, sub { Application::change(qw(ns rm), $app->{name}, qw(--volumes --yes)) };
}

# A machine that boots again does not have the only store.
sub choose_stores {
	my ($app) = @_;
	my $reboots = $app->{has}{'rewound-disk'} || $app->{has}{'returning-machine'};
	my @alone = $reboots ? 'm1' : $app->{victim};
	return pick_list ['m1'], ['m1'], \@alone, members() == 3 ? [members] : \@alone;
}

sub run {
	my $app = Application->new;
	my @stores = choose_stores $app;
	use_stores @stores;
	$app->{episode} ? $EPISODES{ $app->{episode} }->($app) : $app->run_history;

	my $is_up = state_of($app->{victim}) eq 'up';
	my $loses_cache = any { $_->{service} eq 'cache' && $_->{machine} eq $app->{victim} } containers $app->{name};
	my ($loss, $revision) = (predict($app), revision $app);
	my $loses_store = "@stores" eq $app->{victim};
	tally 'prediction';
	tally "copy $_->{copy}" for @{ $loss->{volumes} // [] };
	tally "trait $_" for keys %{ $app->{has} }, $loses_store ? 'lost-store' : (), %{ $app->{disks} } ? 'small-disk' : ();
	tally 'trait dependency-stays-down' if any { Forecast::lacks_dependency($app, $loss, $_) } @{ $app->{services} };
	report Forecast::image_volume_misses($app, $loss, $loses_cache);
	lose_victim $app if $is_up;
	judge_changes $app, $loss, !($is_up && $loses_store);

	my $found = judge_failover $app, $loss, $revision;
	$app->append($_) for grep { $found->{ $_->{name} } } @{ $app->{volumes} };
	clean_up $app;
}

1;
