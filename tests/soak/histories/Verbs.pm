# Runs the commands that change something, and applies their documented effects to the model. The effect follows from the
# words of the command, so a printed next step is judged like any other command.
#
# An operation has three moments: `start`, at which the command shows what it will do; `confirm`, at which the operator
# agrees; and `finish`. The function of a verb runs at the first, and may set `on_confirm` and `on_finish`.
package Verbs;
use strict;
use warnings;
use Cluster;
use Command;
use History;
use List::Util qw(all any first uniq);
use Model;
use Namespace;

sub option {
	my ($op, $name) = @_;
	my $words = $op->{words};
	my $index = first { $words->[$_] eq $name } keys @$words;
	return defined $index ? $words->[ $index + 1 ] : undef;
}

sub is_done { return $_[0]{command}->is_done }
sub is_unknown { return $_[0]{code} >= 9 }

sub new_copies {
	my ($op) = @_;
	return grep { !$op->{existed}{$_} } copies $op->{space}{name};
}

# --- effects

# The live copy gets one of these contents, and then takes writes. Returns the span of these writes.
sub replaces {
	my ($op, $space, @contents) = @_;
	my $span = Model::span($space->{name}, $Model::NEVER, $Model::NEVER);
	my @new = map { [ @$_, $span ] } @contents;
	my %is_new = map { $_ => 1 } @new;
	push @{ $op->{on_confirm} }, sub {
		$span->{may_from} = now if $span->{may_from} == $Model::NEVER;
		push @{ $space->{contents} }, @new;
	};
	push @{ $op->{on_finish} }, sub {
		$span->{must_from} = now if $span->{must_from} == $Model::NEVER;
		violation 'foreign-copy', "`$op->{text}` has succeeded, although the volume has no such copy" if is_done($op) && !@new;
		my @old = grep { !$is_new{$_} } @{ $space->{contents} };
		$space->{contents} = [ is_done($op) ? () : @old, is_done($op) || is_unknown($op) ? @new : () ];
	};
	return $span;
}

# The command copies the live data. The function gets the contents of which the copy has one.
sub captures {
	my ($op, $keep) = @_;
	my @before;
	push @{ $op->{on_confirm} }, sub { @before = @{ $op->{space}{contents} } };
	push @{ $op->{on_finish} }, sub {
		$keep->(map { Model::capture($_, $op->{confirmed}, now) } uniq @before, @{ $op->{space}{contents} });
	};
}

# A snapshot or standby can stay although its command fails.
sub keeps {
	my ($op, $name, $machine) = @_;
	captures $op, sub {
		my @copies = grep { m{^$machine/} } new_copies $op;
		violation 'copy-missing', "`$op->{text}` has left no copy on $machine" if $op->{code} == 0 && !@copies;
		push @{ $op->{space}{captures} },
			{ name => $name, machine => $machine, copies => \@copies, contents => [@_], is_certain => $op->{code} == 0 };
	};
}

# The operator agrees to lose the records that the function selects, unless the live copy must have them.
sub gives_up {
	my ($op, $selects) = @_;
	my $space = $op->{space};
	for my $record (grep { $selects->($_) } $space->acked) {
		$space->{given_up}{ $record->{name} } = 1 if !all { Model::must($_, $record) } @{ $space->{contents} };
	}
}

# The command must not delete the copies in `not_asked`. If it is to delete all copies, it must name these.
sub deletes {
	my ($op, $deletes_all) = @_;
	push @{ $op->{on_finish} }, sub {
		my %exists = map { $_ => 1 } copies $op->{space}{name};
		my $rest = $op->{command}->output =~ s/.*\[y\/N\]//sr =~ s/^deleted .*//mgr;
		for my $copy (@{ $op->{not_asked} // [] }) {
			my $machine = $copy =~ s{/.*}{}r;
			violation 'unconfirmed-deletion', "`$op->{text}` has deleted $copy, about which it has not asked"
				if !$exists{$copy};
			violation 'copy-left-silently', "`$op->{text}` does not name $copy, which it has left"
				if $deletes_all && $op->{code} == 0 && $rest !~ /\b$machine\b/;
		}
	};
}

# --- verbs

sub failover {
	my ($op, @contents) = @_;
	my $space = $op->{space};
	my $source = $space->{machine};
	my $span = replaces $op, $space, @contents;
	if (state_of($source) =~ /^(cut|pause)$/) {
		# The machine keeps serving its own clients until it reads the commit.
		$space->{cut_off} = $span->{cut_off} = { gateway => $source, until => $Model::NEVER };
		push @{ $space->{tolerated} }, sub {
			my ($writer, $earlier) = @_;
			return $earlier->{machine} eq $source && $writer->{machine} ne $source && $op->covers($writer->{started});
		};
	} elsif (state_of($source) ne 'up') {
		# If the machine returns and acknowledges a write, the failover must not commit.
		$span->{may_from} = $span->{must_from} = since $source;
	}
	my @left = map { Model::capture($_, $op->{started}, $op->{started}) } @{ $space->{contents} };
	push @{ $op->{on_finish} }, sub {
		return if !is_done $op;
		push @{ $space->{lost} }, @left;
		push @{ $space->{fences} }, { copy => $space->{copy}, from => now, to => $Model::NEVER };
	};
}

sub migrate {
	my ($op) = @_;
	failover $op, $op->{space}->newest('standby', option $op, '--to') if grep { $_ eq '--from-standby' } @{ $op->{words} };
}

# It can take any kind of copy. Steps::advised_recovery judges the choice.
sub failover_machine {
	my ($op) = @_;
	my $space = $op->{space};
	my @captures = $space->captures;
	my %is_capture = map { $_ => 1 } map { @{ $_->{copies} } } @captures;
	my @old = grep { !$is_capture{$_} && state_of(s{/.*}{}r) eq 'up' } copies $space->{name};
	failover $op, (map { $space->newest($_) } uniq map { $_->{name} } @captures), @{ $space->{backups} },
		map { Model::exactly(records_in $_) } @old;
}

# A restore ends with the refreshes that it announces. A standby of an interrupted one may be incomplete.
sub renews {
	my ($op) = @_;
	my $space = $op->{space};
	push @{ $op->{on_finish} }, sub {
		my $output = $op->{command}->output;
		for my $machine ($output =~ /refreshes\s+the\s+standby\s+of\s+volume\s+data\s+on\s+machine\s+(m\d)/g) {
			push @{ $space->{captures} }, {
				name => 'standby', machine => $machine, copies => [ grep { m{^$machine/} } new_copies $op ],
				contents => [ map { Model::capture($_, $op->{confirmed}, now) } @{ $space->{contents} } ],
				is_certain => $op->{code} == 0 && $output !~ /cannot refresh/,
			};
		}
	};
}

sub restore {
	my ($op, undef, $name) = @_;
	replaces $op, $op->{space}, $op->{state} ? @{ $op->{state}{contents} } : $op->{space}->newest($name);
	renews $op;
}

sub rollback {
	my ($op) = @_;
	replaces $op, $op->{space}, @{ $op->{space}{before_deploy} } if grep { $_ eq '--with-data' } @{ $op->{words} };
	renews $op;
}

sub adopt {
	my ($op) = @_;
	my ($machine, $from) = map { option $op, $_ } '--on', '--from';
	my @copies = grep { $from ? $_ eq "$machine/$from" : m{^$machine/} } copies $op->{space}{name};
	replaces $op, $op->{space}, map { Model::exactly(records_in $_) } @copies;
}

# A deploy creates an empty volume if the namespace has none.
sub deploy {
	my ($op) = @_;
	my $space = $op->{space};
	return replaces $op, $space, [] if !@{ $space->{contents} };
	captures $op, sub { $space->{before_deploy} = [@_] if is_done $op };
}

# The new namespace gets the data of the operation's namespace.
sub branch {
	my ($op, undef, $name) = @_;
	my $branch = Namespace::named($name);
	my $is_fresh = (option($op, '--volumes') // '') eq 'fresh';
	captures $op, sub {
		my $span = Model::span($name, $op->{started}, now);
		my @contents = $op->{state} ? @{ $op->{state}{contents} } : @_;
		$branch->{contents} = [ map { [ @$_, $span ] } $is_fresh ? [] : @contents ] if is_done $op;
	};
}

sub export {
	my ($op) = @_;
	captures $op, sub { $op->{exported} = [@_] };
}

# A backup can be complete although its command fails.
sub offsite_backup {
	my ($op) = @_;
	my $space = $op->{space};
	captures $op, sub { $space->{backups} = [ @_, $op->{code} ? @{ $space->{backups} } : () ] };
}

sub offsite_restore {
	my ($op) = @_;
	my $space = $op->{space};
	replaces $op, $space, @{ $space->{backups} };
	renews $op;
}

sub prune {
	my ($op) = @_;
	my $space = $op->{space};
	deletes $op;
	my $select = sub {
		gives_up $op, sub { my ($record) = @_; !any { Model::must($_, $record) } @{ $space->{lost} } };
	};
	push @{ $op->{on_confirm} }, $select;
	push @{ $op->{on_finish} }, $select;
}

sub remove_volume {
	my ($op, undef, $snapshot) = @_;
	my $space = $op->{space};
	deletes $op;
	return if defined $snapshot && $snapshot !~ /^--/;
	my $machine = option $op, '--on';
	my %is_named = map { $_ => 1 } map { records_in $_ } grep { !$machine || m{^$machine/} } copies $space->{name};
	push @{ $op->{on_finish} }, sub {
		$space->{contents} = [] if is_done($op) && state_of($space->{machine}) eq 'removed' &&
			(!$machine || $machine eq $space->{machine});
		gives_up $op, sub { $is_named{ $_[0]{name} } };
	};
}

sub remove_namespace {
	my ($op) = @_;
	my $space = $op->{space};
	return if !grep { $_ eq '--volumes' } @{ $op->{words} };
	deletes $op, 'all';
	push @{ $op->{on_finish} }, sub {
		return if !is_done $op;
		$space->{given_up}{ $_->{name} } = 1 for $space->acked;
		@$space{qw(contents captures lost fences)} = ([], [], [], []);
	};
}

sub remove_machine {
	my ($op, $machine) = @_;
	push @{ $op->{on_finish} }, sub {
		return if !is_done $op;
		Cluster::mark_removed($machine);
		for my $space (Namespace::all()) {
			my %is_left = map { $_ => 1 } map { records_in $_ } copies $space->{name};
			$space->{given_up}{ $_->{name} } = 1 for grep { !$is_left{ $_->{name} } } $space->acked;
		}
	};
}

sub drain {
	my ($op, $machine) = @_;
	push @{ $op->{on_finish} }, sub {
		my @left = grep { $_->{machine} eq $machine && $_->{is_certain} } map { $_->captures } Namespace::all();
		violation 'drain-leaves-copies', "`$op->{text}` reports an empty machine, which still has `$left[0]{name}`"
			if $op->{code} == 0 && @left;
	};
}

# All other verbs must leave the data as it is.
my %EFFECTS = (
	'branch' => \&branch,
	'deploy -f' => \&deploy,
	'failover' => \&failover_machine,
	'machine drain' => \&drain,
	'machine rm' => sub { remove_machine $_[0], first { /^m\d$/ } @{ $_[0]{words} } },
	'migrate' => \&migrate,
	'ns rm' => \&remove_namespace,
	'offsite backup' => \&offsite_backup,
	'offsite restore' => \&offsite_restore,
	'rollback' => \&rollback,
	'volume adopt' => \&adopt,
	'volume export' => \&export,
	'volume import' => sub { replaces $_[0], $_[0]{space}, @{ $_[0]{archive} }; renews $_[0] },
	'volume prune' => \&prune,
	'volume restore' => \&restore,
	'volume rm' => \&remove_volume,
	'volume snapshot' => sub { keeps $_[0], option($_[0], '--name'), $_[0]{space}{machine} },
	'volume standby' => sub { keeps $_[0], 'standby', option $_[0], '--on' },
);

# --- operations

# Starts a command for the namespace. It takes the options of Command::ployzctl; without `terminal`, it is confirmed.
# `state` is the earlier state that its --at means.
sub start {
	my ($class, $space, $options, @words) = @_;
	my $op = bless { %$options, space => $space, words => \@words, text => "ployzctl @words", started => now }, $class;
	$op->{existed} = { map { $_ => 1 } copies $space->{name} };
	for my $length (1, 2) {
		my $effect = $length <= @words && $EFFECTS{"@words[0 .. $length - 1]"} or next;
		$effect->($op, @words[ $length .. $#words ]);
	}
	push @{ $space->{tolerated} }, sub { $op->tolerates(@_) };
	$op->confirm if !$options->{terminal};
	$op->{command} = Command->ployzctl($options, @words);
	note $op->{command}{text};
	return $op;
}

sub confirm {
	my ($op) = @_;
	$op->{confirmed} = now;
	$_->() for @{ $op->{on_confirm} // [] };
}

sub asks {
	my ($op) = @_;
	return $op->{command}->reaches(qr{\[y/N\]});
}

sub answer {
	my ($op) = @_;
	note "the answer is yes: $op->{text}";
	$op->confirm;
	$op->{command}->type("y\n");
}

# Waits for the command. If its outcome is unknown, the caller has waited until its deploy has ended.
sub finish {
	my ($op) = @_;
	return $op if $op->{ended};
	$op->confirm if !$op->{confirmed};
	$op->{code} = $op->{command}->await->count->{code};
	$op->{ended} = now;
	violation 'command-crashes', "`$op->{text}` has ended with $op->{code}" if $op->{code} > 9 && !$op->{is_killed};
	$_->() for @{ $op->{on_finish} // [] };
	return $op;
}

sub covers {
	my ($op, $time) = @_;
	return $op->{started} <= $time && $time <= ($op->{ended} // $Model::NEVER);
}

# Whether the operation explains that a writer has started beside an earlier one.
sub tolerates {
	my ($op, $writer, $earlier) = @_;
	if (my ($command) = grep { $_->{service} eq 'pre_deploy' } $writer, $earlier) {
		return $op->covers($command->{started}) && $op->{command}->output =~ /warning[^\n]*pre_deploy/i;
	}
	# A move that fails returns to the old copy, even if it cannot reach its candidate. No gateway leads to that.
	return $op->{ended} && !is_done($op) && $op->covers($earlier->{started}) && $writer->{machine} ne $earlier->{machine} &&
		$op->{existed}{ $writer->{copy} } && !$op->{existed}{ $earlier->{copy} };
}

1;
