# The patterns: short histories with random choices, each on new namespaces.
package Patterns;
use strict;
use warnings;
use Cluster;
use Command;
use History;
use Judge;
use List::Util qw(any first);
use Model;
use Namespace;
use POSIX ();
use Prediction;
use Steps;

# The time in which a machine that has booted would start a container.
my $BOOT_S = 8;

sub plain { return deployed(Namespace->new(@_)) }
sub failover_words { return ('migrate', $_[0]->service, qw(--from-standby --yes)) }
sub move_words { return ('migrate', $_[0]->service, '--to', $_[1] // elsewhere($_[0]), '--yes') }

sub prune {
	my ($space) = @_;
	try_once $space, qw(volume prune), $space->{name}, '--yes';
	judge $space;
}

sub lose {
	my ($machine, $fault) = @_;
	break_machine $machine, $fault // 'kill';
	await_loss $machine;
	return $machine;
}

sub fail_over {
	my ($space) = @_;
	return advised_recovery $space, 'doctor' if chance 0.5;
	must $space, failover_words $space;
	judge $space;
}

# The old machine returns after a failover. Its copy survives a prune, and goes when the operator names it.
sub old_machine_returns {
	my ($space, $old) = @_;
	if (state_of($old) eq 'kill' && chance 0.3) {
		boot_cut_off $old;
		pause $BOOT_S;
	}
	repair_machine $old if state_of($old) ne 'up';
	recover $space;
	judge $space;
	prune $space;
	return if $space->{machine} eq $old || chance 0.5;
	my $step = first { "@$_" =~ /^volume rm $space->{name}\/data .*--on $old\b/ }
		Command->query(qw(volume ls), $space->{name})->show->next_steps;
	follow $space, @$step if $step;
	judge $space;
}

# --- failovers

# The lost machine returns at a random step of the failover.
sub failover_return {
	my $space = plain;
	standby $space;
	my $old = lose $space->{machine}, pick qw(kill kill kill cut pause);
	my $step = pick 'question', 'question', steps_of 'failover';
	my $is_back;
	my $op = interrupt $space, $step, {}, [ failover_words $space ], sub {
		my $fence = { copy => $space->{copy}, from => now, to => $Model::NEVER };
		push @{ $space->{fences} }, $fence if $step !~ /^(question|head|open)$/;
		repair_machine $old;
		my $returned = now;
		happens $BOOT_S, sub { any { $_->{sent} > $returned } $space->acked }, 0.25;
		($fence->{to}, $is_back) = (now, 1);
	};
	violation 'failover-not-fenced', "the failover has committed, although $old answered before `$step`"
		if $is_back && $op->is_done && $step ne 'confirm';
	old_machine_returns $space, $old;
}

# The failover meets another fault, or a second command. The source may have two standbys, and an image that no other machine has.
sub failover_fault {
	my $space = Namespace->new;
	my $old = pick qw(m2 m3);
	my $has_own_image = chance 0.5;
	$space->{image} = import_image $old, $space->{name}, "LABEL for=$space->{name}" if $has_own_image;
	deployed $space, $old;
	standby $space for 1 .. pick 1, 2, 3;
	must $space, qw(image prune --keep 1 --yes) if $has_own_image;
	lose $old;
	my $op = chance(0.5) && interrupt $space, pick(steps_of 'failover'), {}, [ failover_words $space ],
		pick \&Steps::daemon_stalls, \&Steps::daemon_dies, \&Steps::deploy_is_stopped, \&Steps::second_command;
	if ($op && $op->is_unknown) {
		recover $space, $op->{command};
	} elsif (!$op || !$op->is_done && $space->captures('standby')) {
		fail_over $space;
	}
	old_machine_returns $space, $old;
	restore_image if $has_own_image;
}

# Only a daemon of the source stalls, so its machine is not lost.
sub failover_stall {
	my $space = plain;
	standby $space;
	my ($machine, @daemons) = ($space->{machine}, pick_list(['agentd'], ['bus'], [qw(agentd leased meshd routed dnsd)]));
	signal_daemon $machine, $_, 'STOP' for @daemons;
	await_loss $machine;
	pause pick 0, 5, 15;
	my $op = try_once $space, failover_words $space;
	violation 'failover-not-fenced', "the failover has committed, although the container on $machine answered" if $op->is_done;
	signal_daemon $machine, $_, 'CONT' for @daemons;
	await_answers;
	recover $space, $op->{command};
	judge $space;
}

# Tries a failover and a heal through a machine that cannot reach the source, which still takes writes through m1.
sub try_behind_link {
	my ($space, $through, $repair) = @_;
	my $misses_source = sub { Command->ployzctl({ through => $through }, qw(machine rtt), $through)->await->output =~ /no answer/ };
	happens $LIMIT_S, $misses_source, 0.5 or die "$through still reaches $space->{machine}\n";
	my $op = try_once $space, { through => $through }, failover_words $space;
	violation 'failover-not-fenced', "the failover has committed, although m1 reached $space->{machine}" if $op->is_done;
	try_once $space, { through => $through }, qw(heal --unreachable-for 0s) if chance 0.5;
	$repair->();
	recover $space, $op->{command};
	judge $space;
}

sub broken_pair {
	my $space = plain;
	my $keeper = standby $space, elsewhere $space, 'm1';
	try_behind_link $space, $keeper, break_pair $keeper;
}

sub one_direction {
	my $space = plain;
	my $keeper = standby $space, elsewhere $space, 'm1';
	try_behind_link $space, $keeper, break_direction pick_list [ $keeper, $space->{machine} ], [ $space->{machine}, $keeper ];
}

# The source dies during a move.
sub failover_after_move {
	my $space = plain;
	my $old = $space->{machine};
	standby $space;
	my $op = interrupt $space, pick(qw(copy seal transfer transfer digest start commit)), {}, [ move_words $space ],
		sub { lose $old };
	fail_over $space if !$op->is_done && state_of($old) ne 'up';
	old_machine_returns $space, $old;
}

# The namespace is removed before the old machine returns.
sub failover_removal {
	my $space = plain;
	standby $space;
	my $old = lose $space->{machine};
	fail_over $space;
	must $space, qw(ns rm), $space->{name}, '--yes';
	boot_cut_off $old if chance 0.5;
	repair_machine $old;
	pause $BOOT_S;
	try_once $space, qw(volume prune), $space->{name}, '--yes';
	judge_past $space;
	must $space, deploy_words $space;
	judge $space;
}

# A standby outlives its volume, and a new volume gets the name.
sub stale_standby {
	my $space = plain;
	my $home = $space->{machine};
	my $away = lose standby $space, elsewhere $space, 'm1';
	must $space, qw(ns rm), $space->{name}, qw(--volumes --yes);
	repair_machine $away;
	deployed $space, $home;
	lose $home;
	try_once $space, failover_words $space;
	repair_machine $home;
	recover $space;
	judge $space;
}

# The machine is removed for good, and a standby or the copy from before a move is left.
sub lost_machine {
	my $space = plain;
	my $has_standby = chance 0.6;
	if (!$has_standby || chance 0.3) {
		must $space, move_words $space, elsewhere $space, 'm1';
		judge $space;
	}
	my $keeper = $has_standby && standby $space;
	my $old = lose $space->{machine};
	must $space, qw(machine rm), $old, qw(--force --yes);
	if ($has_standby && chance 0.3) {
		# The operator starts with an empty volume, and the timer refreshes the standby.
		return if !try_once($space, qw(volume rm), $space->volume, '--on', $old, '--yes')->is_done;
		$space->{placement} = elsewhere $space, $keeper;
		return if !try_once($space, deploy_words $space)->is_done;
		judge $space;
		try_once $space, qw(volume standby), $space->volume, '--on', $keeper;
		return judge $space;
	}
	return fail_over $space if $has_standby && chance 0.3;
	advised_recovery $space, pick_list(['doctor'], [qw(volume ls)], [ qw(volume show), $space->volume ], [ 'deploy', '-f', $space->manifest ]);
}

# --- one disturbed verb

sub move {
	my $space = plain;
	standby $space if chance 0.5;
	for (1, 2) {
		disturb $space, 'move', move_words $space;
		judge $space;
	}
	prune $space;
}

sub restore {
	my $space = plain;
	snapshot $space, 'first';
	standby $space;
	disturb $space, 'restore', qw(volume restore), $space->volume, pick(qw(first standby)), '--yes';
	judge $space;
	standby $space if chance 0.5;
	prune $space;
}

# Whatever a disturbed command leaves under the name must be a complete copy.
sub capture {
	my $space = plain;
	my ($name, $machine) = (pick(qw(first standby)), elsewhere $space);
	standby $space, $machine if chance 0.5;
	disturb $space, 'capture', 'volume',
		$name eq 'standby' ? ('standby', $space->volume, '--on', $machine) : ('snapshot', $space->{name}, '--name', $name);
	judge $space;
	try_once $space, qw(volume restore), $space->volume, $name, '--yes' if $space->captures($name);
	judge $space;
}

sub branch {
	my $space = plain;
	my $branch = Namespace->new;
	my @words = ('branch', $space->{name}, $branch->{name}, '--host', "$space->{name}.test=$branch->{name}.test", '--yes',
		pick_list([], [], [ '--to', elsewhere $space ], [qw(--volumes fresh)]));
	my $op = disturb $space, 'branch', { held => $branch }, @words;
	judge $space;
	return if !$op->is_done;
	judge $branch;
	must $branch, 'deploy', '-f', $space->manifest, '--namespace', $branch->{name};
	must $space, 'promote', $branch->{name}, $space->{name} if chance 0.5;
	judge $_ for $branch, $space;
}

sub backup {
	my $space = plain;
	my $archive = "$ENV{WORK}/$space->{name}.tar";
	my @words = ({ stdout => $archive }, qw(volume export), $space->volume);
	my $op = disturb $space, 'capture', @words;
	judge $space;
	$op = must $space, @words if $op->{code};
	my $trial = Namespace->new;
	must $trial, { archive => $op->{exported} }, qw(volume import), $trial->volume, '-f', $archive, '--on', pick machines_up;
	must $trial, deploy_words $trial;
	judge $trial;
}

sub rollback {
	my $space = plain volume => 'snapshot: before-deploy, keep_snapshots: 3';
	if (chance 0.5) {
		local $space->{pre_deploy} = 1;
		try_once $space, deploy_words $space;
		judge $space;
	}
	must $space, deploy_words $space;
	judge $space;
	disturb $space, 'restore', 'rollback', $space->{name}, qw(--with-data --yes);
	judge $space;
}

sub drain {
	my $space = plain;
	my $other = deployed(Namespace->new, elsewhere $space);
	my $machine = $space->{machine};
	snapshot $space, 'first' if chance 0.5;
	standby $other, $machine if chance 0.5;
	disturb $space, 'move', qw(machine drain), $machine, qw(--all --yes);
	judge $_ for $space, $other;
	must $space, qw(machine activate), $machine;
}

# --- off-site backups and small disks

sub restore_words { return (qw(offsite restore), pick($_[0]{name}, $_[0]->volume), '--yes') }

sub saved {
	my ($space) = @_;
	use_repository;
	must $space, qw(offsite backup);
	judge $space;
	return $space;
}

sub with_ballast {
	my $space = plain;
	add_ballast $_->{mounts}{'/data'} for containers $space->{name};
	return $space;
}

# A second backup or the restore is disturbed. A restore that has not succeeded is repeated.
sub offsite {
	my $space = saved plain;
	my @words = restore_words $space;
	if (chance 0.4) {
		disturb $space, 'capture', qw(offsite backup);
		judge $space;
		must $space, @words;
	} elsif (!disturb($space, 'restore', @words)->is_done) {
		must $space, @words;
	}
	judge $space;
	prune $space;
}

# The disk has no space for the snapshot of the backup, and later only for the download.
sub small_disk_restore {
	my $space = with_ballast;
	fill_disk $space->{machine}, 'full';
	saved $space;
	free_disks;
	fill_disk $space->{machine}, 'tight';
	must $space, restore_words $space;
	judge $space;
}

# The standby has no space for a second copy, and must stay usable after a failover that has failed.
sub small_disk_failover {
	my $space = with_ballast;
	fill_disk standby($space), 'full';
	my $old = lose $space->{machine};
	my $op = interrupt $space, pick(steps_of 'failover'), {}, [ failover_words $space ],
		pick \&Steps::daemon_dies, \&Steps::deploy_is_stopped;
	if ($op->is_unknown) {
		recover $space, $op->{command};
	} elsif (!$op->is_done) {
		fail_over $space;
	}
	free_disks;
	old_machine_returns $space, $old;
}

# From the third refresh on, each one writes into the standby that the last one has superseded. One of them is disturbed.
sub refresh {
	my $space = with_ballast;
	my $keeper = elsewhere $space;
	my $refresh = sub {
		change_ballast $space->{name};
		standby $space, $keeper;
		judge_ballast $space, $keeper;
	};
	$refresh->() for 1 .. pick 2, 3;
	judge_tracking $space;
	change_ballast $space->{name};
	disturb $space, 'refresh', qw(volume standby), $space->volume, '--on', $keeper;
	judge $space;
	# A second command may have moved the volume.
	$keeper = elsewhere $space if $keeper eq $space->{machine};
	$refresh->() for 1 .. 3;
	must $space, qw(volume restore), $space->volume, qw(standby --yes);
	judge $space;
}

sub prediction { return Prediction::run() }

# --- questions

# The copies change between the question of a command and its answer.
sub question {
	my $space = plain;
	my ($name, $volume) = ($space->{name}, $space->volume);
	snapshot $space, 'first';
	my $keeper = standby $space;
	my $retake = sub {
		must $space, qw(volume rm), $volume, qw(first --yes);
		return must $space, qw(volume snapshot), $name, qw(--name first);
	};
	my $refresh = sub { must $space, qw(volume standby), $volume, '--on', $keeper };
	my $move = sub { must $space, move_words $space };
	my ($words, @changes) = pick_list(
		[ [ qw(volume restore), $volume, 'first' ], $retake ],
		[ [ qw(volume restore), $volume, 'standby' ], $refresh ],
		[ [ qw(volume rm), $volume, 'first' ], $retake ],
		[ [ qw(volume rm), $volume, 'standby' ], $refresh ],
		[ [ qw(volume prune), $name ], $retake, $move ],
		[ [ qw(ns rm), $name, '--volumes' ], $retake, $refresh, $move ],
	);
	if ($words->[1] eq 'prune') {
		# A prune keeps the named snapshot and the standby, so it asks only about the copy that a move leaves.
		$move->();
		judge $space;
	}
	interrupt $space, 'question', {}, $words, sub {
		my ($op) = @_;
		# A move turns the live copy into one that a new prune would delete.
		$op->{not_asked} = [ pick(@changes)->()->new_copies, $words->[1] eq 'prune' ? $space->{copy} : () ];
		judge $space;
	};
	judge $space if @{ $space->{contents} };
}

# --- deploys

# The volume passes from one service to another, which exists already or is new. A service that stays without it needs consent.
sub handover {
	my $space = plain services => pick ['db'], [qw(db app)], [qw(app db)];
	@$space{qw(services writers)} = (pick(['app'], [qw(db app)], [qw(app db)], [qw(app db)]), ['app']);
	my @words = deploy_words $space;
	push @words, '--accept-hidden-data' if any { $_ eq 'db' } @{ $space->{services} };
	must $space, @words if chance(0.4) || !disturb($space, 'deploy', @words)->is_done;
	judge $space;
}

sub redeploy {
	my $space = plain;
	standby $space if chance 0.3;
	for (1, 2) {
		local $space->{pre_deploy} = chance(0.4) ? 0 : undef;
		my $words = pick [ deploy_words $space ], [ 'restart', $space->{name} ];
		disturb $space, 'deploy', @$words;
		judge $space;
	}
	must $space, 'scale', $space->service . "=$_" for chance(0.5) ? (0, 1) : ();
	judge $space;
}

# A machine loses its power or its agentd, with one writer or two.
sub reboot {
	my $space = Namespace->new(secret => pick(0, 1),
		chance(0.7) ? (volume => 'mode: colocated', services => [qw(db app)], writers => [qw(db app)]) : ());
	must $space, { input => 'sesame' }, qw(secret set), "$space->{name}/key" if $space->{secret};
	deployed $space;
	standby $space if chance 0.6;
	for (1, 2) {
		if (chance 0.7) {
			break_machine $space->{machine}, 'kill';
			repair_machine $space->{machine};
		} else {
			signal_daemon $space->{machine}, 'agentd', 'KILL';
			await_answers;
		}
		judge $space;
	}
}

# The service keeps its journal in the VOLUME of its image.
sub image_volume {
	my $space = Namespace->new(volume => undef, placement => pick qw(m2 m3));
	$space->{image} = import_image $space->{placement}, $space->{name}, 'VOLUME /data';
	must $space, deploy_words $space;
	judge $space;
	for (1, 2) {
		my $words = pick [ deploy_words $space ], [ 'restart', $space->{name} ];
		if (chance 0.5) {
			must $space, @$words;
		} else {
			interrupt $space, pick(steps_of 'deploy'), {}, $words, pick \&Steps::machine_fault, \&Steps::daemon_dies,
				\&Steps::deploy_is_stopped;
			recover $space;
		}
		judge $space;
	}
}

# A scheduled heal runs while the machine of a volume, or of an image's VOLUME, is away.
sub scheduled_heal {
	my $space = Namespace->new(chance(0.7) ? (volume => undef) : ());
	my $machine = pick qw(m2 m3);
	if (!defined $space->{volume}) {
		$space->{image} = import_image $machine, $space->{name}, 'VOLUME /data';
		must $space, { through => $machine }, qw(image push), $space->{image}, map { ('--to', $_) } grep { $_ ne $machine } members;
	}
	deployed $space, $machine;
	must $space, qw(schedule add), $space->{name}, qw(--every 1m -- heal --unreachable-for 1s);
	lose $machine, pick qw(kill kill cut pause);
	my $has_run = sub { Command->query(qw(schedule show), $space->{name})->output =~ /$machine has been unreachable for at least/ };
	happens $LIMIT_S, $has_run, 2 or violation 'heal-does-not-run', "no scheduled heal has found $machine lost";
	must $space, qw(schedule rm), $space->{name};
	repair_machine $machine;
	recover $space;
	judge $space;
}

# Refreshes the standby, and returns its state with a time that means no other.
sub earlier_state {
	my ($space, $keeper) = @_;
	change_ballast $space->{name};
	my $ballast = ballast_in $space->{copy};
	standby $space, $keeper;
	my $state = { at => POSIX::strftime('%FT%TZ', gmtime), contents => [ $space->newest('standby', $keeper) ], ballast => $ballast };
	pause 1;
	return $state;
}

sub open_state {
	my ($space, $state) = @_;
	my $branch = Namespace->new;
	must $space, { state => $state }, 'branch', $space->{name}, $branch->{name}, '--at', $state->{at},
		'--host', "$space->{name}.test=$branch->{name}.test", '--yes';
	judge $branch;
	violation 'wrong-copy', "the ballast of $branch->{copy} is not that of $state->{at}" if ballast_in($branch->{copy}) ne $state->{ballast};
	must $branch, qw(ns rm), $branch->{name}, qw(--volumes --yes);
}

# An export reads a standby during five refreshes.
sub long_backup {
	my ($space, $keeper) = @_;
	my $pipe = "$ENV{WORK}/$space->{name}.pipe";
	POSIX::mkfifo($pipe, 0600) or die "cannot create $pipe: $!\n";
	my $export = Command->ployzctl({ stdout => $pipe }, qw(volume export), $space->volume, qw(--snapshot standby));
	open my $archive, '<', $pipe or die "cannot open $pipe: $!\n";
	read $archive, my $bytes, 512;
	my @states = map { earlier_state $space, $keeper } 1 .. 5;
	1 while read $archive, $bytes, 1 << 20;
	violation 'command-fails', "`$export->{text}` has not outlasted the refreshes" if $export->await->show->{code};
	return @states;
}

# The power fails at a random step of a refresh, and of a rebuild. Every state must still open.
sub earlier_states {
	my $space = with_ballast;
	my $keeper = elsewhere $space;
	my @states = map { earlier_state $space, $keeper } 1 .. 2;
	my $cut_power = sub {
		my $machine = pick $keeper, $keeper, $space->{machine};
		pause pick 0, 0.1, 0.3;
		break_machine $machine, 'kill';
		return sub { repair_machine $machine };
	};
	push @states, long_backup $space, $keeper if History::seed() % 2;
	for my $step (pick(steps_of 'refresh'), pick qw(keep trim)) {
		change_ballast $space->{name};
		recover $space, interrupt($space, $step, {}, [ qw(volume standby), $space->volume, '--on', $keeper ], $cut_power)->{command};
		judge $space;
		push @states, earlier_state $space, $keeper;
	}
	open_state $space, $_ for $states[0], pick @states;
	my $state = pick @states;
	my @words = (qw(volume restore), $space->volume, '--at', $state->{at}, '--yes');
	my $op = interrupt $space, pick(steps_of 'restore'), { state => $state }, \@words, $cut_power;
	recover $space, $op->{command};
	judge $space;
	must $space, { state => $state }, @words if !$op->is_done;
	judge $space;
	open_state $space, $states[-1];
}

# Consecutive seeds take the patterns in this order.
my @DECK = qw(failover_return handover question failover_after_move move lost_machine restore failover_fault reboot
	branch failover_return stale_standby redeploy capture failover_stall rollback question drain failover_removal backup
	image_volume broken_pair scheduled_heal one_direction offsite prediction small_disk_failover small_disk_restore prediction
	refresh earlier_states);

# Half of the seeds have three stores. A change takes a while, so the number lasts for five seeds. A prediction
# chooses its own.
sub place_stores {
	my ($name, $seed) = @_;
	return if $name eq 'prediction';
	use_stores $name eq 'broken_pair' || int($seed / 5) % 2 ? members : 'm1';
}

sub deck {
	my @names = @_;
	for my $name (@names) {
		die "PATTERNS has $name, which is not one of: @{[ List::Util::uniq(sort @DECK) ]}\n" if !any { $_ eq $name } @DECK;
	}
	return @names ? @names : @DECK;
}

sub run {
	__PACKAGE__->can($_[0])->();
}

1;
