#!/usr/bin/perl
# Prints each `ployzctl …` command in the strings of C files that ployzctl would refuse, as FILE:LINE: TEXT. Runs with
# ployzctl in PATH, whose help describes the verbs. With --count, prints the number of commands instead.
#
#   next-steps.pl [--count] FILE…
#
# A printf conversion or a word in capitals stands for an argument. A command whose verb is a conversion is not checked.
use strict;
use warnings;

my $STRING = qr/"(?:\\.|[^"\\\n])*"/;
my $OPTION = qr/--?[a-z][a-z-]*/;

sub help {
	my @verb = @_;
	open my $in, '-|', 'ployzctl', @verb, '--help' or die "next-steps.pl: cannot run ployzctl: $!\n";
	local $/;
	return <$in> // '';
}

# Maps each option in a help text to whether it takes a value.
sub options {
	my ($help) = @_;
	my %options;
	for (split /\n/, $help) {
		my ($long, $value) = /^  (--[a-z-]+)( \S)?/ or next;
		$options{$_} = defined $value for $long, /\((-[a-z])\)/;
	}
	return %options;
}

my $overview = help();
my %global = options $overview;
my @verbs = sort { length $b <=> length $a } 'schema', $overview =~ /^  ([a-z][a-z-]+(?: [a-z][a-z-]+)?) /mg;
my %usages;

# Returns the options of a verb, those that it requires, and the least and the greatest number of its arguments.
sub usage {
	my ($verb) = @_;
	my $help = help(split / /, $verb);
	my %options = (%global, options $help);
	my ($line) = $help =~ /^Usage: ployzctl \Q$verb\E(.*)/m or die "next-steps.pl: `$verb` has no usage line\n";
	$line =~ s/\[OPTION\]\.\.\.//;
	$options{$1} = defined $2 while $line =~ s/\[($OPTION)( [^]]+)?\](?:\.\.\.)?//;
	my @required;    # lists of alternatives
	while ($line =~ s/ (\($OPTION [^)]*\)|$OPTION [A-Z]+)//) {
		push @required, [ "$1" =~ /$OPTION/g ];
		$options{$_} = 1 for @{ $required[-1] };
	}
	my $most = $line =~ /\.\.\./ ? 'inf' : split ' ', $line;
	1 while $line =~ s/\[[^][]*\](?:\.\.\.)?//;
	return { options => \%options, required => \@required, least => scalar(split ' ', $line), most => $most };
}

sub check {
	my ($command) = @_;
	return if $command =~ /^%|^--help$/;
	$command =~ s/^--(?:machine|dir|context) \S+ //;
	$command =~ s/ >\S+$//;
	$command =~ s/'[^']*'/VALUE/g;
	my ($verb) = grep { $command =~ /^\Q$_\E(?: |%|$)/ } @verbs or return 'no such verb';
	my $usage = $usages{$verb} //= usage $verb;
	my @words = split ' ', substr $command, length $verb;
	my ($arguments, %given) = (0);
	while (defined(my $word = shift @words)) {
		my ($option) = $word =~ /^($OPTION)/ or ++$arguments, next;
		return "no option $option" unless exists $usage->{options}{$option};
		return "$option has no value" if $usage->{options}{$option} && $word !~ /=/ && !defined shift @words;
		$given{$option} = 1;
	}
	return if $given{'--help'};
	return 'an argument is missing' if $arguments < $usage->{least};
	return 'too many arguments' if $arguments > $usage->{most};
	return 'too many arguments' if $arguments && exists $usage->{options}{'--pull'} && !$given{'--pull'};
	return map { join(' or ', @$_) . ' is missing' } grep { !grep { $given{$_} } @$_ } @{ $usage->{required} };
}

# Returns [LINE, COMMAND] for each command. Adjacent strings are joined; a macro between them counts as an argument.
sub commands {
	my ($file) = @_;
	open my $in, '<', $file or die "next-steps.pl: cannot read $file: $!\n";
	my $source = do { local $/; <$in> };
	my @commands;
	while ($source =~ m{/\*.*?\*/|'(?:\\.|[^'\\])'|($STRING(?:[\s\\]*(?:[A-Z_]+[a-z0-9]*[\s\\]*)?$STRING)*)}sg) {
		my $text = $1 // next;
		my $line = 1 + substr($source, 0, $-[0]) =~ tr/\n//;
		$text = join '', map { /^"(.*)"$/ ? $1 : '%s' } $text =~ /$STRING|[A-Z_]+[a-z0-9]*/g;
		push @commands, map { [$line, $_] } map { split / && ployzctl / } $text =~ /`ployzctl ([^`]*)`/g, $text =~ /(?:^|  )ployzctl ([a-z]+ [^`:]*%s\S*)$/;
	}
	return @commands;
}

my $counting = @ARGV && $ARGV[0] eq '--count' && shift;
my $count = 0;
for my $file (@ARGV) {
	for (commands $file) {
		my ($line, $command) = @$_;
		$count++;
		print "$file:$line: `$command`: $_\n" for $counting ? () : check $command;
	}
}
print "$count\n" if $counting;
