# The machines: their faults, and what their disks and containers show without asking Ployz.
package Cluster;
use strict;
use warnings;
use Command;
use Exporter 'import';
use History;
use JSON::PP;
use List::Util qw(all any first);
use Model;

our @EXPORT = qw(members machines_up state_of since gateway_of break_machine repair_machine boot_cut_off await_loss
	await_answers use_stores break_pair break_direction was_cut_off signal_daemon copies records_in writers import_image restore_image
	machine_name destroy_machine await_silence replace_machine add_ballast change_ballast ballast_in fill_disk free_disks
	use_repository containers
	has_all_machines save_disk journals index_in);

my @MACHINES = map { "m$_" } 1 .. split ' ', $ENV{GATEWAYS} // '';
my $STREAMS = 6;
my %state = map { $_ => 'up' } @MACHINES; # or the verb of `ployzctl dev` that has broken it, or `removed`
my %since;                                # the time at which the last fault took effect
my @cuts;                                 # { machine, from, to } for each cut and pause
my @stores = 'm1';

sub members { return grep { $state{$_} ne 'removed' } @MACHINES }
sub machines_up { return grep { $state{$_} eq 'up' } @MACHINES }
sub has_all_machines () { return members() == @MACHINES }
sub state_of { return $state{ $_[0] } }
sub since { return $since{ $_[0] } }
sub mark_removed { $state{ $_[0] } = 'removed' }

sub gateway_of {
	return (split ' ', $ENV{GATEWAYS})[ substr($_[0], 1) - 1 ];
}

# Takes a name or an id.
sub machine_name {
	my ($word) = @_;
	return (first { read_file("$ENV{LAB}/$_/etc/credentials/machine") =~ /^\Q$word\E$/ } @MACHINES) // $word;
}

sub program {
	my $command = Command->spawn({}, @_)->await;
	die "`@_` has ended with $command->{code}: " . $command->output . "\n" if $command->{code};
	return $command->output;
}

# --- faults

sub dev {
	note "dev @_";
	program 'ployzctl', '--dir', $ENV{LAB}, 'dev', @_;
}

sub boot_pid {
	my ($machine) = @_;
	return (Command->spawn({}, 'pgrep', '-of', "dev boot $machine $ENV{LAB}/")->await->output =~ /^(\d+)$/)[0];
}

# The fault is `kill`, `cut` or `pause`.
sub break_machine {
	my ($machine, $fault) = @_;
	push @cuts, { machine => $machine, from => now, to => $Model::NEVER } if $fault ne 'kill';
	dev $fault, $machine;
	happens $LIMIT_S, sub { !boot_pid $machine } or die "$machine does not turn off\n" if $fault eq 'kill';
	($state{$machine}, $since{$machine}) = ($fault, now);
}

# Moves the store to all machines, or to one alone.
sub use_stores {
	my @machines = @_;
	return if "@machines" eq "@stores";
	note "the store moves to @machines";
	my @verb = @machines == @stores ? ('replace', @stores) : ('set', scalar @machines);
	program 'ployzctl', '--dir', "$ENV{LAB}/m1", 'quorum', @verb, '--force', @machines == 1 ? ('--with', @machines) : ();
	@stores = @machines;
	await_answers();
}

sub lead_all_streams {
	my %may_lead = map { $_ => 1 } @_;
	my @leaders = Command->query(qw(quorum show))->output =~ /^(?:KV_|PLOYZ_)\S+ +\S+ +(\S+)/mg;
	return @leaders == $STREAMS && all { $may_lead{$_} } @leaders;
}

# Cuts only the link between m2 and m3. The bus of the machine uses its own store, and those of the others use the store
# across that link, so both sides commit and cannot ask each other. Returns the function that repairs the link.
sub break_pair {
	my ($machine) = @_;
	my $other = $machine eq 'm2' ? 'm3' : 'm2';
	note "only $machine uses the store of $machine, and the others that of $other";
	program 'tests/lib/use-store', boot_pid($_), boot_pid($_ eq $machine ? $machine : $other) for @MACHINES;
	await_answers();
	dev qw(cut m2 m3);
	happens $LIMIT_S, sub { lead_all_streams 'm1' }, 1 or die "m1 does not become the leader\n";
	return sub {
		program 'tests/lib/use-store', boot_pid $_ for @MACHINES;
		dev qw(heal m2 m3);
		await_answers();
	};
}

# Drops the packets from one machine to the other, but not those in the opposite direction. Returns the function that
# repairs the link.
sub break_direction {
	my ($from, $to) = @_;
	my @nft = ('nsenter', '-t', boot_pid($from), qw(-n nft));
	note "$from sends nothing to $to";
	program @nft, 'add table ip direction; add chain ip direction output { type filter hook output priority 0; }; ' .
		'add rule ip direction output ip daddr ' . gateway_of($to) . ' drop';
	return sub {
		note "$from reaches $to again";
		program @nft, 'delete table ip direction';
		await_answers();
	};
}

sub start_machine {
	my ($machine) = @_;
	note "dev start $machine";
	# It is refused until dev has cleaned up after the machine.
	happens $LIMIT_S, sub { !Command->spawn({}, 'ployzctl', '--dir', $ENV{LAB}, 'dev', 'start', $machine)->await->{code} }, 0.5
		or die "cannot start $machine\n";
}

# Starts a machine that is off, without its links, and waits for its engine.
sub boot_cut_off {
	my ($machine) = @_;
	break_machine $machine, 'cut';
	start_machine $machine;
	happens $LIMIT_S, sub { !Command->spawn({}, engine_request($machine, '/_ping'))->await->{code} }, 0.5
		or die "the engine of $machine does not start\n";
}

sub repair_machine {
	my ($machine) = @_;
	if ($state{$machine} eq 'kill') {
		start_machine $machine;
	} else {
		dev $state{$machine} eq 'pause' ? 'resume' : 'heal', $machine;
	}
	$state{$machine} = 'up';
	await_answers();
	$_->{to} = now for grep { $_->{machine} eq $machine && $_->{to} == $Model::NEVER } @cuts;
}

# Waits until the store, and leased and agentd of each machine that is up, answer.
sub await_answers {
	my $last;
	my $answers = sub { !($last = Command->query('--machine', $_[0], qw(lease ls)))->{code} };
	my $lists = sub {
		my $up = join '|', machines_up;
		$last = Command->query(qw(volume ls));
		return $last->{code} <= 1 && $last->output !~ /cannot list[^\n]* machine (?:$up)\b/;
	};
	return note 'the machines answer' if happens $LIMIT_S, sub { (all { $answers->($_) } machines_up) && $lists->() }, 0.5;
	$last->show;
	violation 'machine-stays-away', "a machine that is up does not answer after $LIMIT_S s";
}

# Waits until the other machines report the loss.
sub await_loss {
	my ($machine) = @_;
	happens $LIMIT_S, sub { Command->query(qw(volume ls))->output =~ /cannot list[^\n]* machine $machine\b/ }, 0.5
		or violation 'loss-not-reported', "`volume ls` does not report $machine after $LIMIT_S s";
	# The machine may have led the store, or carried the links of the others.
	await_answers if @stores > 1 && state_of($machine) ne 'up';
}

sub was_cut_off {
	my ($machine, $time) = @_;
	return any { $_->{machine} eq $machine && $_->{from} <= $time && $time <= $_->{to} } @cuts;
}

# `ployzctl dev` starts a killed daemon again.
sub signal_daemon {
	my ($machine, $daemon, $signal) = @_;
	my $boot = boot_pid($machine) // die "$machine is off\n";
	my $failed = Command->spawn({}, 'nsenter', '-t', $boot, '-p', 'kill', "-$signal",
		read_file("$ENV{LAB}/$machine/run/$daemon.pid") =~ /(\d+)/)->await->{code};
	violation 'daemon-exits', "$daemon of $machine does not run" if $failed;
	note "SIG$signal to $daemon of $machine";
}

# --- the loss of a machine with its disk

# Only the logs stay. The root of a subvolume has inode 256.
sub erase_disk {
	my ($machine) = @_;
	program qw(rm -rf --one-file-system), glob "$ENV{LAB}/$machine/{etc,state,run,token,podman,engine/*}";
	return if !$ENV{POOL};
	program 'find', "$ENV{POOL}/$machine", qw(-depth -inum 256 -exec btrfs subvolume delete {} +);
	program qw(rm -rf --one-file-system), "$ENV{POOL}/$machine";
}

sub destroy_machine {
	my ($machine) = @_;
	break_machine $machine, 'kill';
	erase_disk $machine;
}

# Copies the disk of a running machine, as a provider's snapshot does. Returns the function that boots it from that copy.
sub save_disk {
	my ($machine) = @_;
	my $saved = "$ENV{LAB}.saved";
	mkdir $saved or die "cannot create $saved: $!\n";
	break_machine $machine, 'pause';
	program qw(cp -a), (grep { -e } glob "$ENV{LAB}/$machine/{etc,state,run,token,engine,podman}"), $saved;
	repair_machine $machine;
	return sub {
		break_machine $machine, 'kill';
		erase_disk $machine;
		program qw(cp -a), glob("$saved/*"), "$ENV{LAB}/$machine";
		program qw(rm -rf --one-file-system), $saved;
		note "the disk of $machine is put back";
		repair_machine $machine;
	};
}

# Waits until no machine gets echoes from this one, and several stores have elected their leaders.
sub await_silence {
	my ($machine) = @_;
	for my $other (machines_up) {
		my $last;
		my $is_silent = sub { ($last = Command->ployzctl({ through => $other }, qw(machine rtt), $other)->await)->output =~ /no answer/ };
		next if happens $LIMIT_S, $is_silent, 0.5;
		$last->show;
		violation 'loss-not-reported', "$other does not report $machine after $LIMIT_S s";
	}
	note "no machine gets echoes from $machine";
	return if @stores == 1;
	await_answers;
	happens $LIMIT_S, sub { lead_all_streams machines_up }, 0.5 or violation 'no-leader', "a stream has no leader after $LIMIT_S s";
}

# An empty machine joins under the name of one that was destroyed and removed. The function runs while it boots.
sub replace_machine {
	my ($machine, $meanwhile) = @_;
	my $quorum = decode_json program 'ployzctl', '--dir', "$ENV{LAB}/m1", qw(--json quorum show);
	@stores = sort map { machine_name $_->{machine} } @{ $quorum->{current}{seats} };
	my $invite = Command->ployzctl({ through => $stores[0], stdout => "$ENV{LAB}/$machine/token" }, qw(machine invite --keep-store))->await;
	violation 'command-fails', 'cannot invite a machine: ' . $invite->output if $invite->{code};
	start_machine $machine;
	$meanwhile->();
	happens $LIMIT_S, sub { -e "$ENV{LAB}/$machine/run/operator.conf" && -e "$ENV{LAB}/$machine/state/meshd/operator.json" }
		or violation 'machine-stays-away', "the new $machine has not joined after $LIMIT_S s";
	$state{$machine} = 'up';
	await_answers;
	program 'ployzctl', '--dir', "$ENV{LAB}/m1", qw(image push journal:1 --to), $machine;
}

# --- small disks and the repository

my $MIB = 1 << 20;
my $BALLAST_BYTES = 16 * $MIB;
# Ployz makes no copy that leaves less than 64 MiB.
my %FREE_BYTES = (full => 12 * $MIB, tight => 64 * $MIB + 1.5 * $BALLAST_BYTES);

# Gives the volume in this directory the size for which the levels of `fill_disk` are meant.
sub add_ballast {
	write_file "$_[0]/ballast", 'x' x $BALLAST_BYTES;
}

# Changes a few bytes of the ballast, and not its size.
sub change_ballast {
	my ($container) = containers($_[0]);
	my $file = "$container->{mounts}{'/data'}/ballast";
	open my $out, '+<', $file or die "cannot open $file: $!\n";
	seek $out, 4096 * pick(0 .. $BALLAST_BYTES / 4096 - 1), 0;
	print $out now;
	close $out or die "cannot write $file: $!\n";
}

sub ballast_in {
	my ($machine, $name) = split m{/}, $_[0];
	return read_file "$ENV{LAB}/$machine/engine/volumes/$name/_data/ballast";
}

# The level `tight` leaves space for one copy of a volume, and `full` for none.
sub fill_disk {
	my ($machine, $level) = @_;
	my $disk = "$ENV{LAB}/$machine/engine";
	program qw(sync -f), $disk;
	my ($free) = program(qw(df --output=avail -B1), $disk) =~ /(\d+)/;
	program 'fallocate', '-l', $free - $FREE_BYTES{$level}, "$disk/filler";
	note "the disk of $machine is $level";
}

sub free_disks {
	for my $machine (grep { unlink "$ENV{LAB}/$_/engine/filler" } @MACHINES) {
		program qw(sync -f), "$ENV{LAB}/$machine/engine";
		note "the disk of $machine has space again";
	}
}

# Sets up the off-site backups, once for each cluster. Their schedule is due only in a leap year.
sub use_repository {
	my $recovery = "$ENV{WORK}/recovery";
	return if -e $recovery;
	program 'ployzctl', '--dir', "$ENV{LAB}/m1", qw(offsite set), "$ENV{WORK}/repository", '--recovery-file', $recovery,
		'--cron', '0 0 29 2 *';
	note 'the off-site backups are set up';
}

# --- engines

sub engine_request {
	my ($machine, $path, @options) = @_;
	return ('curl', '-sS', '--fail-with-body', '--unix-socket', "$ENV{LAB}/$machine/run/docker.sock", @options,
		"http://engine$path");
}

# The namespace's running containers: { machine, service, mounts }, with the directory of each mount by its target.
sub containers {
	my ($namespace) = @_;
	my @containers;
	for my $machine (machines_up) {
		for my $container (@{ decode_json program engine_request $machine, '/containers/json' }) {
			my ($service) = ($container->{Labels}{'ployz.instance'} // '') =~ /^$namespace\.([^.]+)/ or next;
			my %mounts = map { $_->{Destination} => "$ENV{LAB}/$machine/engine/volumes/$_->{Name}/_data" }
				grep { $_->{Name} } @{ $container->{Mounts} };
			push @containers, { machine => $machine, service => $service, mounts => \%mounts };
		}
	}
	return @containers;
}

# Gives one machine a new image with testsvc and busybox, which no registry has. `change` is an instruction of a Dockerfile.
sub import_image {
	my ($machine, $name, $change) = @_;
	my $archive = "$ENV{WORK}/image.tar";
	note "$machine gets the image $name:1 with `$change`";
	program 'tar', '-C', "$ENV{BUILD}/tool", '--transform', 's,^,bin/,', '-cf', $archive, 'testsvc', qw(-C /bin busybox);
	program engine_request $machine, "/images/create?fromSrc=-&repo=docker.io/library/$name:1&changes=" . $change =~ s/ /%20/gr,
		'-H', 'Content-Type: application/x-tar', '--data-binary', "\@$archive";
	return "$name:1";
}

# Gives all machines the common image again, after `image prune`.
sub restore_image {
	program 'ployzctl', '--dir', "$ENV{LAB}/m1", qw(image push), import_image('m1', 'journal', 'LABEL for=all'),
		map { ('--to', $_) } qw(m2 m3);
}

# The copies of the namespace's volume on the disks of the members, each as MACHINE/NAME.
sub copies {
	my ($namespace) = @_;
	return map {
		my $machine = $_;
		map { s{.*/}{$machine/}r } glob "$ENV{LAB}/$machine/engine/volumes/ployz.$namespace.data*"
	} members;
}

sub records_in {
	my ($machine, $name) = split m{/}, $_[0];
	return split ' ', read_file "$ENV{LAB}/$machine/engine/volumes/$name/_data/journal";
}

sub index_in {
	my ($machine, $name) = split m{/}, $_[0];
	return read_file "$ENV{LAB}/$machine/engine/volumes/$name/_data/journal.index";
}

# The records of each copy of a volume on the machine's disk, by its file, with any engine and driver.
sub journals {
	my ($machine, $namespace, $volume) = @_;
	my $copy = "ployz.$namespace.$volume*";
	my @files = map { glob "$_/journal" } "$ENV{LAB}/$machine/{engine,podman/root}/volumes/$copy/_data",
		$ENV{POOL} ? "$ENV{POOL}/$machine/$copy" : ();
	return { map { $_ => [ split ' ', read_file $_ ] } @files };
}

my (@writers, %writer_of, $log);

# Every process that could write to the namespace's volume: { service, machine, copy, started, ended, beside }.
sub writers {
	my ($namespace) = @_;
	die 'the watcher has exited: ' . read_file("$ENV{WORK}/writers") . "\n"
		if read_file("/proc/$ENV{WATCHER}/stat") !~ /\) [^ZX] /;
	$log or open $log, '<', "$ENV{WORK}/writers" or die "cannot read the watcher's output: $!\n";
	seek $log, 0, 1;
	while (my $line = <$log>) {
		if ($line !~ /\n/) {
			seek $log, -length $line, 1;
			last;
		}
		my ($event, $time, $pid, @rest) = split ' ', $line;
		if ($event eq 'start') {
			my %writer = (started => $time, beside => [], machine => $rest[2] =~ s{/.*}{}r);
			@writer{qw(namespace service copy)} = @rest;
			push @writers, $writer_of{$pid} = \%writer;
			note "process $pid of $rest[0]/$rest[1] starts on $rest[2]", undef, $time;
		} elsif ($event eq 'beside') {
			push @{ $writer_of{$pid}{beside} }, $writer_of{ $rest[0] };
		} elsif ($event eq 'end') {
			$writer_of{$pid}{ended} = $time;
			note "process $pid ends", undef, $time;
		} else {
			die "the watcher prints: $line";
		}
	}
	return grep { $_->{namespace} eq $namespace } @writers;
}

1;
