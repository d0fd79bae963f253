#!/usr/bin/perl
# test: long, 29 s; needs: times
# Compares the due times of 2,000 random cron expressions in five zones with `systemd-analyze calendar`, starting near
# changes of the clocks. SEED selects other expressions.
#
# Each expression is compared twice. First systemd computes in the zone, and every difference must be one that "Times" in
# ployzctl-schedule(1) states. Then systemd computes only the matching dates and times, this file applies the manual's rules
# to them with the zones of the C library, and there must be no difference.
use strict;
use warnings;
use IPC::Open2;
use List::Util qw(max min uniq);
use POSIX qw(strftime tzset);
use Test::More;
use Time::Local qw(timegm_modern);

# Santiago changes at midnight, Lord Howe Island by half an hour, and St. John's is no whole number of hours from UTC.
my @ZONES = qw(Europe/Berlin America/New_York America/Santiago Australia/Lord_Howe America/St_Johns);
my ($STARTS, $EXPRESSIONS, $ITERATIONS) = (20, 20, 80);
my ($HOUR, $DAY) = (3600, 86400);
my $END = timegm_modern(0, 0, 0, 1, 0, 2199); # systemd stops after this year
my @MONTHS = (undef, qw(jan feb mar apr may jun jul aug sep oct nov dec));
my @WEEKDAYS = qw(sun mon tue wed thu fri sat sun);
my $seed = $ENV{SEED} || 1;

sub between { return $_[0] + int rand($_[1] - $_[0] + 1) }

# --- The zone in TZ. A reading is a local date and time, counted as if it were UTC.

sub offset {
	my @local = localtime $_[0];
	my @utc = gmtime $_[0];
	my $days = $local[5] <=> $utc[5] || $local[7] - $utc[7];
	return $days * $DAY + ($local[2] - $utc[2]) * $HOUR + ($local[1] - $utc[1]) * 60;
}

sub reading { return $_[0] + offset($_[0]) }

# Returns the time of the only change between two times.
sub change_between {
	my ($from, $to) = @_;
	while ($to - $from > 1) {
		my $middle = int(($from + $to) / 2);
		(offset($middle) == offset($from) ? $from : $to) = $middle;
	}
	return $to;
}

sub change_after {
	my ($at) = @_;
	for (1 .. 366) {
		return change_between($at, $at + $DAY) if offset($at) != offset($at + $DAY);
		$at += $DAY;
	}
	BAIL_OUT("$ENV{TZ} does not change its clocks; install tzdata, or replace the zone");
}

# Returns the times at which the clock shows a reading: none, one or two.
sub shown {
	my ($reading) = @_;
	return grep { reading($_) == $reading } map { $reading - $_ } uniq offset($reading - $DAY), offset($reading + $DAY);
}

sub reached { return (shown($_[0]))[0] // change_between($_[0] - $DAY, $_[0] + $DAY) }

sub is_second_pass { return reached(reading($_[0])) < $_[0] }

# --- Expressions

# Returns the text of a field and its values. It often includes `$near`, so that the expression is due near the change.
sub field {
	my ($low, $high, $near, $stars, @names) = @_;
	my $name = sub { return @names && rand() < 0.4 ? (rand() < 0.5 ? uc $names[$_[0]] : $names[$_[0]]) : $_[0] };
	return ('*', $low .. $high) if rand() < $stars;
	my (@items, @values);
	for (1 .. between(1, 3)) {
		my $first = rand() < 0.5 ? $near : between($low, $high);
		my ($last, $step, $form) = (between($first, $high), between(1, int(($high - $low) / 2) + 1), between(1, 6));
		# In a range from 0 or from 7, `sun` means 0.
		my $range = $last == 7 && $first % 7 == 0 ? "$first-$last" : $name->($first) . '-' . $name->($last);
		if ($form == 1) {
			($first, $last) = ($low, $high);
			push @items, "*/$step";
		} elsif ($form == 2) {
			push @items, "$range/$step";
		} elsif ($form == 3) {
			$step = 1;
			push @items, $range;
		} else {
			$last = $first;
			push @items, $name->($first);
		}
		push @values, grep { ($_ - $first) % $step == 0 } $first .. $last;
	}
	return (join(',', @items), uniq sort { $a <=> $b } @values);
}

# systemd has no "or" between the day and the weekday, so an expression becomes one or two calendar events.
sub expression {
	my @near = gmtime $_[0];
	my ($minute, @minutes) = field(0, 59, $near[1], 0.05);
	my ($hour, @hours) = field(0, 23, $near[2], 0.25);
	my ($day, @days) = field(1, 31, $near[3], 0.6);
	my ($month, @months) = field(1, 12, $near[4] + 1, 0.6, @MONTHS);
	my ($weekday, @weekdays) = field(0, 7, $near[6], 0.6, @WEEKDAYS);
	local $" = ',';
	my @names = uniq @WEEKDAYS[@weekdays];
	my @dates = $day =~ /^\*/ || $weekday =~ /^\*/ ? "@names *-@months-@days" : ("*-@months-@days", "@names *-@months-*");
	return {
		cron => "$minute $hour $day $month $weekday",
		hourly => @hours == 24,
		events => [map { "$_ @hours:@minutes:00" } @dates],
	};
}

# --- The two programs

# Returns for each expression its times after `$after`, and the time up to which they are complete.
sub systemd {
	my ($zone, $after, @expressions) = @_;
	local @ENV{qw(TZ LC_ALL SYSTEMD_COLORS)} = ($zone, 'C', 0);
	my @events = map { @{ $_->{events} } } @expressions;
	my $label = $zone eq 'UTC' ? qr/Next elapse|Iter\S+ #\d+/ : qr/\(in UTC\)/;
	my @lists;
	open my $from, '-|', qw(systemd-analyze calendar), "--iterations=$ITERATIONS", "--base-time=\@$after", @events
		or BAIL_OUT("cannot run systemd-analyze: $!");
	while (<$from>) {
		push @lists, [] if /^ *Normalized form:/;
		push @{ $lists[-1] }, timegm_modern($6, $5, $4, $3, $2 - 1, $1)
			if /^ *$label: \w+ (\d+)-(\d+)-(\d+) (\d+):(\d+):(\d+) UTC$/;
	}
	close $from and @lists == @events or BAIL_OUT("systemd-analyze has failed in $zone after $after");
	return map {
		my @own = splice @lists, 0, scalar @{ $_->{events} };
		+{ until => min($END, map { @$_ == $ITERATIONS ? $_->[-1] : () } @own), times => [map {@$_} @own] };
	} @expressions;
}

my $tool = ($ENV{BUILD} // 'build') . '/tool/times';
my $pid = open2(my $from_tool, my $to_tool, $tool);

# Returns the times that only Ployz has, and those that only `@other` has, and the number of those that both have.
sub compare {
	my ($cron, $after, $until, @other) = @_;
	my %other = map { $_ => 1 } grep { $_ > $after && $_ <= $until } @other;
	print $to_tool "$after $until $ENV{TZ} $cron\n";
	my @own = split ' ', <$from_tool> // BAIL_OUT("$tool has ended");
	my @extra = grep { !delete $other{$_} } @own;
	return (\@extra, [sort { $a <=> $b } keys %other], @own - @extra);
}

# --- The comparison

my (%count, %wrong);

sub wrong {
	my ($check, $cron, $after, $who, $time) = @_;
	push @{ $wrong{$check} }, "`$cron` after $after: only $who has " . strftime('%F %T %z', localtime $time);
}

sub against_systemd {
	my ($expression, $after, $result) = @_;
	my ($extra, $missing, $same) = compare($expression->{cron}, $after, $result->{until}, @{ $result->{times} });
	$count{same} += $same;
	for my $time (@$extra) {
		if (!$expression->{hourly} && offset($time) > offset($time - 1)) { $count{skipped}++ }
		elsif ($expression->{hourly} && grep { $_ != $time } shown(reading($time))) { $count{hourly}++ }
		else { wrong('systemd', $expression->{cron}, $after, 'Ployz', $time) }
	}
	for my $time (@$missing) {
		if (!$expression->{hourly} && is_second_pass($time)) { $count{repeated}++ }
		else { wrong('systemd', $expression->{cron}, $after, 'systemd', $time) }
	}
}

sub against_manual {
	my ($expression, $after, $readings) = @_;
	my @times = map { $expression->{hourly} ? shown($_) : reached($_) } @{ $readings->{times} };
	my ($extra, $missing, $same) = compare($expression->{cron}, $after, reached($readings->{until}) - 1, @times);
	$count{manual} += $same;
	wrong('manual', $expression->{cron}, $after, 'Ployz', $_) for @$extra;
	wrong('manual', $expression->{cron}, $after, 'the manual', $_) for @$missing;
}

sub none_wrong {
	my ($check, $name) = @_;
	my @lines = @{ delete $wrong{$check} // [] };
	is(scalar @lines, 0, "$ENV{TZ}: $name") or diag join "\n", "SEED=$seed", splice @lines, 0, 10;
}

srand $seed;
for my $zone (@ZONES) {
	local $ENV{TZ} = $zone;
	tzset();
	for (1 .. $STARTS) {
		# The zones' tables end in 2037, and a rule applies after that.
		my $change = change_after(timegm_modern(0, 0, 0, 1, between(0, 11), between(2020, 2050)));
		my $after = $change + (rand() < 0.7 ? between(-2 * $HOUR, $HOUR) : -between(0, 3 * $DAY));
		my $moved = min(reading($change), reading($change - 1) + 1);
		my @expressions = map { expression($moved + between(0, 4) * 900) } 1 .. $EXPRESSIONS;
		my @results = systemd($zone, $after, @expressions);
		my @readings = systemd('UTC', $after + min(offset($after), offset($change)), @expressions);
		for my $expression (@expressions) {
			against_systemd($expression, $after, shift @results);
			against_manual($expression, $after, shift @readings);
			$count{expressions}++;
		}
	}
	none_wrong('systemd', 'the times differ from those of systemd only as the manual states');
	none_wrong('manual', "the times follow the manual's rules");
}
close $to_tool;
waitpid $pid, 0;
is($?, 0, 'the tool ends normally');
cmp_ok($count{$_} // 0, '>', 100_000, "enough times were compared ($_)") for qw(same manual);
ok($count{$_}, "a stated difference has occurred ($_)") for qw(skipped hourly repeated);
note 'times: ', join ' ', map {"$_=$count{$_}"} sort keys %count;
done_testing();
