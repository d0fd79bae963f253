# The pattern `prediction`: saves the answer of `risk`, destroys the machine, and runs exactly the printed commands.
package Prediction;
use strict;
use warnings;
use Application;
use Cluster;
use Command;
use Forecast;
use History;
use JSON::PP;
use List::Util qw(any);

# The time in which the gateways and the stores must have followed a loss or a command.
my $SETTLE_S = 60;

# Ends the pattern if there is a miss.
sub report {
	my @misses = @_;
	return if !@misses;
	Command->query(@$_)->show for ['doctor'], ['ps'], [qw(volume ls -o wide)];
	violation $misses[0][0], join '; ', map { $_->[1] } @misses;
}

# Returns the loss, with the names of the machines in place of their ids.
sub predict {
	my ($app) = @_;
	my $file = "$ENV{WORK}/$app->{name}.risk.json";
	note 'the model', $app->text;
	my $command = Command->ployzctl({ through => pick(members), stdout => $file }, 'risk', $app->{victim}, '--json')->await->show;
	report [ 'command-fails', "`$command->{text}` ends with $command->{code}: " . read_file $file ] if $command->{code};
	my $answer = read_file $file;
	note 'the prediction', $answer =~ s/(?=\{"namespace"|"(?:volumes|uncopied|commands|problems)")/\n/gr;
	my $loss = decode_json($answer)->{losses}[0];
	$_->{to} &&= machine_name $_->{to} for @{ $loss->{volumes} // [] };
	return $loss;
}

# A gateway holds the requests for a site without an instance, so these get little time.
sub observe_sites {
	my ($app) = @_;
	my @containers = containers $app->{name};
	my %sites;
	for my $service (@{ $app->{services} }) {
		my $replicas = grep { $_->{service} eq $service->{name} } @containers;
		my $answers = grep { Application::request($_, "$service->{host}/", $replicas ? 2 : 0.2)->{success} } machines_up;
		$sites{ $service->{name} } = { replicas => $replicas, answers => $answers };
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

sub judge_changes {
	my ($app, $loss, $has_quorum) = @_;
	my $command;
	my $changes = sub { !($command = Command->ployzctl({ input => 'sesame' }, qw(secret set), "$app->{name}/key")->await)->{code} };
	my $has_changed = happens $has_quorum ? $SETTLE_S : 0, $changes, 0.5;
	$command->show;
	report [ 'changes-mispredicted', "`$command->{text}` ends with $command->{code}, but `changes` is " . ($loss->{changes} ? 'true' : 'false') ]
		if $has_changed xor $loss->{changes};
}

# No command is repeated.
sub run_commands {
	my ($loss) = @_;
	my $through = pick machines_up;
	for my $line (@{ $loss->{commands} // [] }) {
		my ($program, @words) = split ' ', $line;
		report [ 'next-step-fails', "`$line` is not a command of ployzctl" ] if $program ne 'ployzctl';
		my $command = Command->ployzctl({ through => $through, terminal => 1 }, @words)->agree->count;
		next if $command->is_done || $words[0] eq 'heal' && $command->{code} == 1 && !$loss->{complete};
		report [ 'next-step-fails', "`$line` ends with $command->{code}" ];
	}
}

sub judge_volumes {
	my ($app, $loss, $sites) = @_;
	my $found = $app->read_volumes;
	note "volume $_ has [@{ $found->{$_}{records} }] on $found->{$_}{machine}" for sort keys %$found;
	report Forecast::record_misses($app, $loss, $found), Forecast::better_recoveries($app, $sites, $found);
	$app->append($_) for grep { $found->{ $_->{name} } } @{ $app->{volumes} };
}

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
	my ($app, $loss) = @_;
	free_disks;
	remove_victim $app if !any { /^ployzctl machine rm / } @{ $loss->{commands} // [] };
	replace_machine $app->{victim}, sub { Application::change(qw(ns rm), $app->{name}, qw(--volumes --yes)) };
}

sub run {
	my $app = Application->new;
	my @stores = pick_list ['m1'], ['m1'], [ $app->{victim} ], [members];
	my $has_quorum = "@stores" ne $app->{victim};
	use_stores @stores;
	$app->run_history;

	my $loss = predict $app;
	tally 'prediction';
	tally "copy $_->{copy}" for @{ $loss->{volumes} // [] };
	destroy_machine $app->{victim};
	await_silence $app->{victim};
	judge_changes $app, $loss, $has_quorum;
	judge_sites $app, $loss, 'left';

	run_commands $loss;
	judge_volumes $app, $loss, judge_sites $app, $loss, 'recovered';
	clean_up $app, $loss;
}

1;
