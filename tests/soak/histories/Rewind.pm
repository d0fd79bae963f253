# An episode of the pattern `prediction`: the victim, which has all volumes, boots from an earlier state of its disk.
package Rewind;
use strict;
use warnings;
use Application;
use Cluster;
use Command;
use History;
use List::Util qw(first);

# Returns the two steps that `doctor` prints: to take the newer data, and to accept the older data.
sub await_steps {
	my ($name) = @_;
	my ($doctor, $take, $accept);
	my $reports = sub {
		my @steps = ($doctor = Command->query('doctor'))->next_steps;
		$take = first { "@$_" =~ /^(volume|offsite) restore $name / } @steps;
		$accept = first { "@$_" eq "volume accept $name" } @steps;
		return $doctor->{code} && $take && $accept;
	};
	my $is_reported = happens $LIMIT_S / 2, $reports, 1;
	$doctor->show;
	violation 'rewind-not-reported', "`doctor` lacks the two steps for volume $name" if !$is_reported;
	return ($take, $accept);
}

sub judge_newer_copy {
	my ($app, $volume, $standby) = @_;
	violation 'data-destroyed', "$standby->{machine} has lost the newer copy of volume $volume->{name}"
		if !grep { "@$_" eq "@{ $standby->{records} }" } values %{ journals $standby->{machine}, $app->{name}, $volume->{name} };
}

sub resolve {
	my ($app, $volume) = @_;
	my ($name, $standby) = ("$app->{name}/$volume->{name}", Application::newest($volume, 'standby'));
	my ($take, $accept) = await_steps $name;
	my $refresh = Command->ployzctl({}, qw(volume standby), $name)->await->count;
	violation 'rewind-not-reported', "`$refresh->{text}` is not refused because of the rewind"
		if $refresh->{code} != 6 || $refresh->output !~ /back\s+in\s+time/;
	if ($app->{has}{'accepts-rewind'}) {
		Application::copy_by({ kind => 'standby', machine => $standby->{machine} }, [$volume], { terminal => 1 }, @$accept);
		$standby->{kind} = 'snapshot';
	} else {
		my $newer = $volume->{copies}[-1];
		Application::copy_by({ kind => 'old-copy' }, [$volume], { terminal => 1 }, @$take);
		$volume->{records} = [ @{ $newer->{records} } ];
	}
	judge_newer_copy $app, $volume, $standby;
}

sub run {
	my ($app) = @_;
	my $keeper = pick @{ $app->{survivors} };
	$app->standby_on($keeper) if chance 0.5;
	my @earlier = @{ $app->{volumes}[0]{records} };
	my $put_back = save_disk $app->{victim};
	$app->write_record;
	$app->standby_on($keeper);
	if (chance 0.4) {
		$app->write_record;
		$app->backup;
	}
	$put_back->();
	$_->{records} = [@earlier] for @{ $app->{volumes} };
	$app->await_replicas;
	$app->write_record;
	resolve $app, $_ for @{ $app->{volumes} };
	my $doctor;
	happens $LIMIT_S / 2, sub { ($doctor = Command->query('doctor'))->output !~ /volume\s+accept/ }, 1
		or violation 'next-step-fails', 'the rewind is still reported: ' . $doctor->output;
	$app->write_record;
}

1;
