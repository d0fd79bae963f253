# The steps of which the patterns consist: commands, disturbances at a random step of a command, and recoveries.
package Steps;
use strict;
use warnings;
use Cluster;
use Command;
use Exporter 'import';
use History;
use Judge;
use List::Util qw(all any first);
use Namespace;
use Verbs;

our @EXPORT = qw(try_once must deployed deploy_words elsewhere standby snapshot steps_of interrupt disturb recover
	follow advised_recovery clean_up);

# The failpoints of leased(8) that each kind of command passes.
my %STEPS = (
	deploy => [qw(open list plan lock prepare start stop candidate query commit confirm clean)],
	move => [qw(open plan lock copy seal transfer digest start evidence query commit confirm clean)],
	capture => [qw(open lock copy freeze capture thaw verify keep)],
	refresh => [qw(lock copy freeze capture thaw verify guard keep trim supply)],
	branch => [qw(open lock copy freeze capture thaw verify recheck start query commit confirm)],
	restore => [qw(open plan lock capture verify seal start query commit confirm clean)],
	failover => [qw(head open list plan lock capture verify start query commit confirm)],
);
# Longer than a lease and a lock last.
my $OUTAGE_S = 35;

sub steps_of { return @{ $STEPS{ $_[0] } } }

# --- commands

sub try_once {
	my ($space, @words) = @_;
	my $options = ref $words[0] ? shift @words : {};
	my $op = Verbs->start($space, $options, @words);
	$op->answer if $options->{terminal} && $op->asks;
	$op->{command}->await;
	await_idle($space) if $op->{command}{code} == 9;
	return $op->finish;
}

# A command that has no reason to fail. It is repeated, because the cluster may not have noticed a repair or a loss yet.
sub must {
	my ($space, @words) = @_;
	my $op;
	for my $pause_s (3, 10, 20, 30, 60, 0) {
		unlink $words[0]{stdout} if ref $words[0] && $words[0]{stdout};
		$op = try_once $space, @words;
		return $op if $op->is_done;
		last if $op->{code} == 2;
		pause $pause_s;
	}
	violation 'command-fails', "`$op->{text}` ends with $op->{code}, although nothing prevents it";
}

# The words that deploy a new version.
sub deploy_words {
	my ($space) = @_;
	$space->{version}++;
	return ('deploy', '-f', $space->manifest, '--yes');
}

# Deploys a namespace on m2 or m3, whose loss leaves the store working, and then allows every machine.
sub deployed {
	my ($space, $machine) = @_;
	$space->{placement} = $machine // pick qw(m2 m3);
	must $space, deploy_words $space;
	delete $space->{placement};
	must $space, 'deploy', '-f', $space->manifest;
	judge $space;
	return $space;
}

# A machine that is up and does not have the volume.
sub elsewhere {
	my ($space, @not) = @_;
	return pick grep { my $machine = $_; all { $_ ne $machine } $space->{machine}, @not } machines_up;
}

# Each copy is followed by writes that it lacks.
sub standby {
	my ($space, $machine) = @_;
	$machine //= elsewhere $space;
	must $space, qw(volume standby), $space->volume, '--on', $machine;
	judge $space;
	return $machine;
}

sub snapshot {
	my ($space, $name) = @_;
	must $space, qw(volume snapshot), $space->{name}, '--name', $name;
	judge $space;
}

# --- disturbances

# Waits until no leased executes a deploy of the namespace. The lease of a dead holder stays held, but expires.
sub await_idle {
	my ($space) = @_;
	my $is_idle = sub {
		my $lease = Command->query(qw(--json lease show), $space->{name});
		return $lease->{code} <= 1 && $lease->output !~ /"free_in_ms":[1-9]/;
	};
	happens $LIMIT_S, $is_idle, 0.5 or note 'the lease stays held';
}

# Starts a command, and calls the function when the command has reached the step: a failpoint, or `question`. The
# function may return another one, which is called when the command has been let go. Returns the finished operation.
sub interrupt {
	my ($space, $step, $options, $words, $function) = @_;
	my $held = $options->{held} // $space;
	my $failpoint = "$ENV{PLOYZ_FAILPOINT}/$held->{name}.$step";
	my ($op, $is_reached);
	if ($step eq 'question') {
		$op = Verbs->start($space, { %$options, terminal => 1 }, grep { $_ ne '--yes' } @$words);
		$is_reached = $op->asks;
	} else {
		open my $file, '>', $failpoint or die "cannot create $failpoint: $!\n";
		$op = Verbs->start($space, $options, @$words);
		$is_reached = $op->{command}->reaches(qr/waiting before phase $step$/m);
	}
	note $is_reached ? "the command waits at `$step`" : "the command has ended without reaching `$step`";
	my $then = $is_reached && $function->($op, $step);
	unlink $failpoint;
	note 'the command may continue' if $is_reached;
	$op->answer if $is_reached && $step eq 'question';
	$then->() if ref $then eq 'CODE';
	await_idle $held if $op->{command}->await->{code} >= 9;
	return $op->finish;
}

# Returns a function that repairs the fault when the command has ended, or after a while.
sub lasting {
	my ($op, $repair) = @_;
	my $seconds = pick 2, 6, 12, $OUTAGE_S;
	return sub {
		happens $seconds, sub { $op->{command}->has_ended };
		$repair->();
	};
}

# A machine that the command needs.
sub involved {
	my ($op) = @_;
	return pick grep { defined && state_of($_) eq 'up' } ($op->{space}{machine}, $op->option('--to'), $op->option('--on')) x 2,
		$op->{through} // 'm1';
}

sub machine_fault {
	my ($op) = @_;
	my $machine = involved $op;
	break_machine $machine, pick qw(kill kill cut pause);
	return lasting $op, sub { repair_machine $machine };
}

sub daemon_stalls {
	my ($op) = @_;
	my ($machine, $daemon) = pick_list(([ involved($op), 'agentd' ]) x 3, [ $op->{through} // 'm1', 'leased' ],
		[ involved($op), pick qw(routed bus) ], [qw(m1 store)]);
	signal_daemon $machine, $daemon, 'STOP';
	return lasting $op, sub { signal_daemon $machine, $daemon, 'CONT'; await_answers };
}

sub daemon_dies {
	my ($op) = @_;
	signal_daemon pick_list([ involved($op), 'agentd' ], [ $op->{through} // 'm1', 'leased' ]), 'KILL';
	return \&await_answers;
}

sub client_dies {
	my ($op) = @_;
	note 'the client is killed';
	$op->{is_killed} = 1;
	$op->{command}->end;
}

# `deploy cancel` waits for the outcome, which the failpoint delays.
sub deploy_is_stopped {
	my ($op) = @_;
	my ($id) = $op->{command}->output =~ /^deploy (\w+)$/m;
	my @words = chance(0.5) && $id ? (qw(deploy cancel), $id) : (qw(lease break), ($op->{held} // $op->{space})->{name}, '--yes');
	my $second = Verbs->start($op->{space}, {}, @words);
	happens 2, sub { $second->{command}->has_ended };
	return sub { $second->finish };
}

sub second_words {
	my ($space) = @_;
	my $name = $space->{name};
	return pick_list(
		[ qw(volume prune), $name, '--yes' ],
		[ qw(volume prune), $name, '--yes' ],
		[ qw(volume rm), $space->volume, pick(qw(standby first)), '--yes' ],
		[ qw(volume snapshot), $name, '--name', 'second' ],
		[ qw(volume standby), $space->volume, '--on', elsewhere $space ],
		[ qw(volume restore), $space->volume, pick(qw(standby first)), '--yes' ],
		[ 'migrate', $space->service, '--to', elsewhere($space), '--yes' ],
		[ 'restart', $name ],
		[ qw(deploy sweep), $name ],
	);
}

# The second command can stop at the failpoint of the first.
sub second_command {
	my ($op) = @_;
	my $second = Verbs->start($op->{space}, { through => pick machines_up }, second_words $op->{space});
	return sub { $second->finish } if $second->{command}->reaches(qr/waiting before phase/);
	$second->finish;
	judge $op->{space} if $op->{terminal} && state_of($op->{space}{machine}) eq 'up';
}

# Runs a command of this kind with a fault or a second command at a random step, and recovers.
sub disturb {
	my ($space, $kind, @words) = @_;
	my %options = (through => pick('m1', machines_up), ref $words[0] ? %{ shift @words } : ());
	my ($step, $function) = (pick(steps_of $kind), pick((\&machine_fault) x 3, (\&daemon_stalls, \&second_command) x 2,
		\&daemon_dies, \&client_dies, \&deploy_is_stopped));
	($step, $function) = ('question', \&second_command) if $kind !~ /deploy|capture|refresh/ && chance 0.2;
	my $op = interrupt $space, $step, \%options, \@words, $function;
	recover($options{held} // $space, $op->{command});
	return $op;
}

# --- recoveries

# Runs a printed command as an operator would: word for word, on a terminal, and agreeing to its question.
sub follow {
	my ($space, @words) = @_;
	note 'the operator follows the printed step';
	return must $space, { terminal => 1 }, map { $_ eq 'FILE' ? $space->manifest : $_ } @words;
}

# Finishes what a command has left open, in half of the cases only by the steps that it and `doctor` print.
sub recover {
	my ($space, $command) = @_;
	my $is_literal = chance 0.5;
	await_idle $space;
	if (!$is_literal) {
		must $space, qw(deploy sweep), $space->{name} if Command->query(qw(ns show), $space->{name})->{code} == 0;
		return;
	}
	my $attach = first { "@$_" =~ /^deploy attach/ } $command ? $command->next_steps : ();
	if ($attach) {
		$command = Command->query(@$attach)->show;
		violation 'next-step-fails', "`$command->{text}` reports no outcome" if $command->{code} == 2 || $command->{code} >= 9;
	}
	my $is_sweep = qr/^deploy sweep( $space->{name})?$/;
	my $sweep = first { "@$_" =~ $is_sweep } $command ? $command->next_steps : ();
	$sweep //= first { "@$_" =~ $is_sweep } Command->query('doctor')->show->next_steps;
	follow $space, @$sweep if $sweep;
}

sub changes_volume {
	my ($space, $step) = @_;
	return machine_name($step->[1]) eq $space->{machine} if $step->[0] eq 'failover';
	return "@$step" =~ /^(migrate|volume (adopt|restore|rm|import)|ns rm) $space->{name}\b/;
}

# Recovers a volume whose machine is lost by the first step that the command prints for it. The service must then have
# the data of the newest standby or the newest copy.
sub advised_recovery {
	my ($space, @words) = @_;
	my $records = Namespace::records();
	my $last_write = sub { $records->{ (records_in $_[0])[-1] // '' }{sent} // 0 };
	my @copies = sort { $last_write->($b) <=> $last_write->($a) } grep { state_of(s{/.*}{}r) eq 'up' } copies $space->{name};
	my @acceptable = map { [ records_in $_ ] } $copies[0], map { $_->{copies}[0] } grep { defined } ($space->captures('standby'))[0];

	my ($command, $step);
	my $offers = sub {
		$command = Command->query(@words);
		$step = first { changes_volume $space, $_ } $command->next_steps;
	};
	happens $LIMIT_S / 2, $offers, 2;
	$command->show;
	violation 'no-next-step', "`$command->{text}` offers no way to $copies[0]" if !$step;
	violation 'advice-loses-data', "the first step of `$command->{text}` gives the volume up, although $copies[0] exists"
		if "@$step" =~ /^(volume|ns) rm/;
	my $op = follow $space, @$step;
	if ("@$step" =~ /^volume adopt/) {
		my $start = first { "@$_" =~ /^(deploy|restart|rollback)\b/ } $op->{command}->next_steps;
		violation 'no-next-step', "`$op->{text}` does not print how to start the service" if !$start;
		follow $space, @$start;
	}
	my %has = map { $_ => 1 } judge $space;
	violation 'advice-loses-data', "the step of `$command->{text}` leads to neither the standby nor $copies[0]"
		if !any { all { $has{$_} } @$_ } @acceptable;
}

# Leaves the machines without namespaces, unless one has been removed.
sub clean_up {
	return if !has_all_machines;
	free_disks;
	repair_machine $_ for grep { state_of($_) ne 'up' } members;
	for my $space (reverse Namespace::all()) {
		my @words = (qw(ns rm), $space->{name}, qw(--volumes --yes));
		if (@{ $space->{contents} }) {
			must $space, @words;
		} elsif (copies $space->{name}) {
			# The machines may be deleting the remains of a failed branch by themselves.
			try_once $space, @words;
		}
		happens $LIMIT_S, sub { all { $_->{ended} } writers $space->{name} }
			or violation 'writer-stays', "a process of $space->{name} runs after its removal";
	}
}

1;
