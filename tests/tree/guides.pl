#!/usr/bin/perl
# Prints what Markdown files name although it does not exist, as FILE: TEXT. Runs at the top of the tree, with ployzctl
# in PATH.
#
#   guides.pl commands FILE…   verbs and options of ployzctl, and targets of make
#   guides.pl links FILE…      the files and headings that links name
#   guides.pl sources FILE…    source files and tests that are named in code
use strict;
use warnings;
use File::Basename 'dirname';
use lib 'tests/lib/runner';
use Selections;

sub read_file {
	my ($file) = @_;
	open my $in, '<', $file or die "guides.pl: cannot read $file: $!\n";
	local $/;
	return <$in> // '';
}

sub help {
	my @verb = @_;
	open my $in, '-|', 'ployzctl', @verb, '--help' or die "guides.pl: cannot run ployzctl: $!\n";
	local $/;
	return <$in> // '';
}

# Returns the lines of indented blocks, the commands of fenced sessions, and the spans in backquotes.
sub code {
	my ($text) = @_;
	my @code;
	$text =~ s/^```.*?\n(.*?)^```$/my $session = $1; push @code, $session =~ m{^\$ (.*)}mg; ''/mgse;
	$text =~ s/^ {4}(.*)/push @code, $1; ''/mge;
	return @code, map { s/\s+/ /gr } $text =~ /`([^`]+)`/g;
}

sub check_ployzctl {
	my ($verbs, $command) = @_;
	my ($verb) = grep { $command =~ /^\Q$_\E(?![\w-])/ } sort { length $b <=> length $a } @$verbs;
	return "ployzctl has no verb for `$command`" unless $verb;
	return map { check_ployzctl($verbs, $_) } split / -- /, $command, 2 if $verb eq 'schedule add' && $command =~ / -- /;
	$command =~ s/ -- .*//; # the rest is a command for a container
	my @options = $command =~ / (--?[a-z][a-z-]*)/g or return;
	my $help = help(split / /, $verb) . help();
	return map { "ployzctl $verb has no option $_" } grep { $help !~ /(?<![\w-])\Q$_\E(?![\w-])/ } @options;
}

sub check_make {
	my ($target) = @_;
	return if $target =~ /^(bench|check|prepare|need)-NAME$/;
	return if $target =~ /^bench-(.*)/ && -x "tests/bench/$1";
	return if grep { $target =~ /^(check|prepare)-\Q$_\E$/ } Selections::names;
	return if (read_file('Makefile') . read_file('tests/tests.mk')) =~ /^(?:[\w-]+ )*\Q$target\E(?: [\w-]+)*:/m;
	return "make has no target $target";
}

sub commands {
	my ($file, $text) = @_;
	my @verbs = ('help', 'schema', 'context serve', help() =~ /^  ([a-z][a-z-]+(?: [a-z][a-z-]+)?) /mg);
	my @code = code $text;
	return (map { check_ployzctl \@verbs, $_ } map { /\bployzctl ([a-z][^|;)]*)/g } @code),
		(map { check_make $_ } map { /^make ([a-z][\w-]*)/ } @code);
}

sub anchors {
	my ($file) = @_;
	return map { lc =~ s/[^\w -]//gr =~ tr/ /-/r } read_file($file) =~ /^#+ (.*)/mg;
}

sub is_reachable {
	my ($file, $link) = @_;
	my ($path, $anchor) = split /#/, $link;
	$path = length $path ? dirname($file) . "/$path" : $file;
	return -e $path && (!defined $anchor || grep { $_ eq $anchor } anchors $path);
}

sub links {
	my ($file, $text) = @_;
	return map { "the link to $_ is broken" } grep { !m{^https?://} && !is_reachable $file, $_ } $text =~ /\]\(([^)]+)\)/g;
}

sub sources {
	my ($file, $text) = @_;
	return map { "$_ does not exist" } grep { m{^[a-z][\w/-]*\.[cht]$} && !-e } code $text;
}

my %checks = (commands => \&commands, links => \&links, sources => \&sources);
my $check = $checks{ shift // '' };
$check && @ARGV or die "usage: guides.pl commands|links|sources FILE…\n";
for my $file (@ARGV) {
	print "$file: $_\n" for $check->($file, read_file $file);
}
