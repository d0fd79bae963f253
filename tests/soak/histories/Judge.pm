# Compares a namespace with the model, from its clients, the machines' disks and the watcher of the engines.
package Judge;
use strict;
use warnings;
use Cluster;
use Command;
use Exporter 'import';
use HTTP::Tiny;
use History;
use List::Util qw(any);
use Model;
use Namespace;

our @EXPORT = qw(judge judge_past judge_ballast judge_tracking);

# testsvc returns no more of a file.
my $BODY_MAX = 65536;

sub some {
	return @_ . ' records (' . join(' ', @_ > 6 ? (@_[ 0 .. 2 ], '...', @_[ -3 .. -1 ]) : @_) . ')';
}

sub describe {
	my ($writer) = @_;
	return "$writer->{service} on $writer->{copy}";
}

sub may_overlap {
	my ($space, $writer, $earlier) = @_;
	return 1 if $writer->{copy} eq $earlier->{copy} && ($space->{volume} // '') =~ /colocated/;
	return 1 if $writer->{machine} ne $earlier->{machine} && was_cut_off $earlier->{machine}, $writer->{started};
	return any { $_->($writer, $earlier) } @{ $space->{tolerated} };
}

sub judge_writers {
	my ($space) = @_;
	for my $writer (writers $space->{name}) {
		violation 'fenced-copy-starts', describe($writer) . ' has started after a failover was opened'
			if any { $_->{copy} eq $writer->{copy} && $_->{from} <= $writer->{started} && $writer->{started} <= $_->{to} }
			@{ $space->{fences} };
		# The directories of an image's VOLUME are not copies of one volume.
		for my $earlier (grep { defined $space->{volume} || $_->{copy} eq $writer->{copy} } @{ $writer->{beside} }) {
			violation 'two-writers', describe($writer) . ' has started beside ' . describe($earlier)
				if !may_overlap $space, $writer, $earlier;
		}
	}
}

# Every acknowledged record is on some disk, unless an operator has agreed to delete it.
sub judge_disks {
	my ($space) = @_;
	return if !defined $space->{volume};
	my @wanted = grep { !$space->{given_up}{ $_->{name} } } $space->acked;
	my %exists = map { $_ => 1 } map { records_in $_ } copies $space->{name};
	my @gone = map { $_->{name} } sort { $a->{sent} <=> $b->{sent} } grep { !$exists{ $_->{name} } } @wanted;
	violation 'data-destroyed', "no disk has " . some(@gone) . " of $space->{name}, whose deletion nobody has confirmed" if @gone;
}

# The standby that the machine has just got has the ballast of the volume.
sub judge_ballast {
	my ($space, $machine) = @_;
	my ($standby) = grep { $_->{machine} eq $machine } $space->captures('standby');
	my $ballast = ballast_in $space->{copy};
	die "$space->{copy} has no ballast\n" if !length $ballast;
	violation 'wrong-copy', "the ballast of $_ differs from that of $space->{copy}"
		for grep { ballast_in($_) ne $ballast } @{ $standby->{copies} };
}

# The service writes each record into the index before the journal. Only the index is large enough for the tracker.
sub judge_index {
	my ($space, @names) = @_;
	my $index = index_in $space->{copy};
	my @missing = grep { index($index, $_, Model::offset_of($_)) != Model::offset_of($_) } @names;
	violation 'wrong-copy', "the index of $space->{name} on $space->{copy} lacks " . some(@missing) if @missing;
}

# The last copy of the volume has read only the changed blocks.
sub judge_tracking {
	my ($space) = @_;
	my $head = Command->query(qw(--json ns show), $space->{name});
	return if $head->output =~ /"tracking":"on"/;
	$head->show;
	violation 'tracker-unused', "the last copy of $space->{name} has not used the tracker";
}

# The checks that need no running service.
sub judge_past {
	my ($space) = @_;
	judge_writers $space;
	judge_disks $space;
}

# Waits until each writer runs once, and each gateway that is up has acknowledged a new write.
sub await_service {
	my ($space) = @_;
	my ($began, @running, @silent) = now;
	my $serves = sub {
		judge_writers $space;
		@running = grep { !$_->{ended} && state_of($_->{machine}) eq 'up' } writers $space->{name};
		my %has_acked = map { $_->{gateway} => 1 } grep { $_->{sent} > $began } $space->acked;
		@silent = grep { !$has_acked{$_} } machines_up;
		return !@silent && "@{[ sort map { $_->{service} } @running ]}" eq "@{[ sort @{ $space->{writers} } ]}";
	};
	$space->start_clients;
	return $running[0] if happens $LIMIT_S, $serves, 0.25;
	Command->query(@$_)->show for ['doctor'], ['ps'], [qw(volume ls)];
	violation 'service-stays-down', "after $LIMIT_S s, $space->{name} runs [" . join(', ', map { describe $_ } @running) .
		"], and the gateways [@silent] acknowledge no write";
}

# Returns the time before the request, and the records that the service has.
sub read_journal {
	my ($space) = @_;
	my $http = HTTP::Tiny->new(timeout => 10, proxy => undef, http_proxy => undef);
	my ($began, $response);
	my $answers = sub {
		$began = now;
		$response = $http->get("http://$space->{name}.test/file/data/journal", { peer => gateway_of 'm1' });
		return $response->{success};
	};
	happens $LIMIT_S, $answers, 0.5 or violation 'service-stays-down', "cannot read the journal of $space->{name}: $response->{content}";
	die "the journal of $space->{name} is too long\n" if length $response->{content} >= $BODY_MAX;
	return ($began, split ' ', $response->{content});
}

# The service is back, and has the records that the model expects. Returns their names.
sub judge {
	my ($space) = @_;
	my $writer = await_service $space;
	@$space{qw(machine copy)} = @$writer{qw(machine copy)};
	delete($space->{cut_off})->{until} = now if $space->{cut_off} && state_of($space->{cut_off}{gateway}) eq 'up';

	my ($began, @names) = read_journal $space;
	my $records = Namespace::records();
	my @results = sort { $a->{errors} <=> $b->{errors} } map {
		my $result = Model::compare(Model::capture($_, $began, $Model::NEVER), $records, @names);
		+{ %$result, content => $_, errors => @{ $result->{missing} } + @{ $result->{forbidden} } };
	} @{ $space->{contents} };
	my $best = $results[0] or violation 'foreign-copy', "$space->{name} runs, although no command has given it a volume";
	violation 'writes-lost', "$space->{name} on $space->{copy} lacks " . some(@{ $best->{missing} }) if @{ $best->{missing} };
	violation 'wrong-records', "$space->{name} on $space->{copy} must not have " . some(@{ $best->{forbidden} })
		if @{ $best->{forbidden} };
	$space->{contents} = [ map { $_->{content} } grep { !$_->{errors} } @results ];
	judge_index $space, @names;
	judge_disks $space;
	note "$space->{name} serves the expected " . @names . " records from $space->{copy}";
	return @names;
}

1;
