#!/usr/bin/perl
# test: long, 22 s
# The verbs, options, exit codes, configuration keys, manifest keys and JSON fields of a release. Its help, schemas and
# sources supply the candidates. Whatever its programs accept, the programs of this tree must accept too.
use strict;
use warnings;
use lib 'tests/release';
use File::Temp 'tempdir';
use JSON::PP;
use Release;

my $work = tempdir(CLEANUP => 1);
my $sources = sources($ENV{RELEASE});
# The script open-store has no options, and only the programs of its own build run it.
my @daemons = grep { $_ ne 'ployzctl' && $_ ne 'open-store' } map { s{.*/}{}r } glob "$OLD/*";

# Returns the keys in the tables of options and configuration keys, including those that --help omits.
sub row_keys {
	my %keys = map { $_ => 1 } map { /(?:\{|SHARED_OPTION\(|OPTION_SOURCE\(type,)\s*"([a-z][\w-]*)",[\s\\]*CONFIG_[A-Z]+\b/g } @_;
	return sort keys %keys;
}

# Returns {value, default} for each option in a help text; `value` is true if the option takes one.
sub help_options {
	my ($help) = @_;
	my %options;
	for (split /\n/, $help) {
		my ($name, $argument) = /^  (--[\w-]+)( \S)?/ or next;
		$options{$name} = { value => !!$argument, default => /\(default (.*)\)$/ ? $1 : undef };
		$options{$1} = { value => !!$argument } if /\((-\w)\)/;
	}
	my ($usage) = $help =~ /^Usage: (.*)/m;
	$options{$1} //= { value => !!$2 } while ($usage // '') =~ /[[ ](-\w)\b( [A-Z])?/g;
	return \%options;
}

# Returns the words with which the release accepts an option of a command, or nothing.
sub accepted_words {
	my ($program, $verb, $name, $option) = @_;
	my @values = grep { defined } $option->{default}, qw(1 json 1s 1024 1280);
	my @tries = !exists $option->{value} ? map { ["$name=$_"] } 'yes', @values
		: $option->{value} ? map { [ $name, $_ ] } @values : [$name];
	for my $words (@tries) {
		my ($code, $text) = run("$OLD/$program", @$verb, @$words, '--help');
		return @$words unless $code;
		last if $text =~ /unknown option|not a known option|no option/;
	}
	return;
}

# Checks a daemon or a verb and its options. Returns the value that the release accepted for each option.
sub check_command {
	my ($program, $verb, @hidden) = @_;
	my $command = join ' ', $program, @$verb;
	my ($old_code, $old_help) = run("$OLD/$program", @$verb, '--help');
	my ($new_code, $new_help) = run("$NEW/$program", @$verb, '--help');
	my %accepted;

	die "cannot get the help of the release's $command: $old_help\n" if $old_code;
	# A lost verb of two words could pass as its first word with an argument.
	check("`$command`", $new_code || $new_help !~ /^[Uu]sage: \Q$command\E\b/m ? 'the command is gone' : ()) or return {};
	die "cannot test the options of $command: it accepts any\n" unless (run("$NEW/$program", @$verb, qw(--no-such --help)))[0];

	my ($old, $new) = map { help_options($_) } $old_help, $new_help;
	for my $name (sort keys %{ { %$old, map { ("--$_" => 1) } @hidden } }) {
		my @words = accepted_words($program, $verb, $name, $old->{$name} // {});
		die "cannot find a value that the release accepts for $command $name\n" if !@words && $old->{$name};
		next unless @words;
		$accepted{$name} = $words[1] // ($words[0] =~ /=(.*)/ ? $1 : 'yes');

		my ($code, $text) = run("$NEW/$program", @$verb, @words, '--help');
		my ($was, $is) = map { ($_->{$name} // {})->{default} } $old, $new;
		# A negative default means that the option is not set.
		undef $was if ($was // '') =~ /^-/;
		check("option $name of `$command`", $code ? 'it is refused: ' . ($text =~ s/\n.*//sr)
			: defined $was && $new->{$name} && $was ne ($is // '') ? "its default was $was and is " . ($is // 'none') : ());
	}
	return \%accepted;
}

# --- verbs and their options

my ($table) = map { /\bstruct verb verbs\[\] = \{(.*?)^\};/ms } values %$sources;
my @verbs = $table =~ /^\t\{ "([a-z -]+)",/mg or die "cannot find the release's table of verbs\n";
check_command('ployzctl', []);
# `dev boot` has no help, and only `dev` of the same build runs it.
for my $verb (grep { $_ ne 'dev boot' && $_ ne 'help' && $_ ne 'complete' } @verbs) {
	my @files = grep { m{^ployzctl/} && $sources->{$_} =~ /\(ctl,\s+"\Q$verb\E"/ } keys %$sources;
	check_command('ployzctl', [ split ' ', $verb ], row_keys(@$sources{@files}));
}
check('`ployzctl help`', (run("$NEW/ployzctl", qw(help deploy)))[1] =~ /^Usage: ployzctl deploy/ ? () : 'the command is gone');
# `complete` has no help either. The completion scripts of the release call it.
my ($old_completion, $new_completion) = map { (run("$_/ployzctl", qw(complete -- vol)))[1] } $OLD, $NEW;
die "cannot complete a verb with the release: $old_completion\n" unless $old_completion =~ /^volume\b/m;
check('`ployzctl complete`', $new_completion =~ /^volume\b/m ? () : 'it does not complete a verb');

# --- the list of exit codes; transcripts.t checks which command returns which

my ($old_codes, $new_codes) = map { +{ (run("$_/ployzctl", '--help'))[1] =~ /^  (\d+) +(.*)/mg } } $OLD, $NEW;
die "cannot find the release's exit codes\n" unless %$old_codes;
check("exit code $_", $new_codes->{$_} ? () : 'it is gone') for sort { $a <=> $b } keys %$old_codes;

# --- the daemons' options and configuration keys

# An unknown key in the shared file is ignored. An invalid value therefore shows whether a daemon still reads the key.
sub check_key {
	my ($daemon, $key, $valid) = @_;
	my @problems;
	for my $value ($valid, 'not valid') {
		spew("$work/ployz.conf", "$key = $value\n");
		my ($old, $new) = map { (run("$_/$daemon", '--config', "$work/ployz.conf", '--help'))[0] } $OLD, $NEW;
		push @problems, "with the value '$value' the exit code was $old and is $new" if $old != $new;
	}
	check("configuration key $key of $daemon", @problems);
}

for my $daemon (@daemons) {
	my $accepted = check_command($daemon, [], row_keys(@$sources{ grep { m{^(?:$daemon/|lib/.*daemon)} } keys %$sources }));
	check_key($daemon, s/^--//r, $accepted->{$_}) for sort keys %$accepted;
}

# Contexts and credentials have keys that are not options.
my %new_keys = map { $_ => 1 } row_keys(values %{ sources('.') });
check("key $_", $new_keys{$_} ? () : 'no table of options or configuration keys has it') for row_keys(values %$sources);

# --- manifests

my $schemas = schemas($OLD);
my %MAP_KEYS = (ulimits => 'nofile'); # for maps that do not accept every name as a key

sub plan {
	my ($programs, $file) = @_;
	return run("$programs/ployzctl", '--dir', "$work/none", 'plan', '-f', $file);
}

# Returns this tree's errors about the key at a path, in a manifest that has only that key. A step of the path is a key,
# or undefined for an item of a list.
sub key_errors {
	my ($path, $value) = @_;
	$value = defined $_ ? { $_ => $value } : [$value] for reverse @$path;
	spew("$work/manifest.json", encode_json({ namespace => 'shop', %$value })); # without one, it is a Compose file
	return (plan($NEW, "$work/manifest.json"))[1] =~ /^\S+ (?:\S+\.)?\Q$path->[-1]\E: (.*)/mg;
}

sub check_manifest_keys {
	my ($schema, @path) = @_;
	my $prefix = join '', map { defined $_ ? "$_." : '[].' } @path;

	# The error for an unknown key must be visible here, or its absence would prove nothing.
	check("manifest keys in .$prefix", grep({ /^unknown key/ } key_errors([ @path, 'no_such' ], 1)) ? () : 'they are not read') or return;
	for my $key (sort keys %{ $schemas->{$schema} }) {
		next if $key eq 'name'; # the key in a map
		my $type = $schemas->{$schema}{$key}{type};
		my @problems = grep { /^unknown key/ } key_errors([ @path, $key ], 1);

		for my $value (!@problems && $type =~ / \| / ? split / \| /, $type : ()) {
			push @problems, map { "the value $value is refused: $_" } key_errors([ @path, $key ], $value);
		}
		check("manifest key $prefix$key", @problems) or next;
		my ($container, $inner) = $type =~ /^(object|list|map) (?:.* )?(\w+)$/ or next;
		my @step = $container eq 'map' ? $MAP_KEYS{$key} // 'name' : $container eq 'list' ? undef : ();
		check_manifest_keys($inner, @path, $key, @step) if $schemas->{$inner};
	}
}
check_manifest_keys('manifest');

# With a valid manifest, `plan` fails only because there is no cluster.
my $valid = 0;
for my $file (grep { -f } glob "$ENV{RELEASE}/examples/{,*/}*.{yaml,json}") {
	next if (plan($OLD, $file))[0] != 3;
	my ($code, $text) = plan($NEW, $file);
	check('manifest ' . substr($file, 1 + length $ENV{RELEASE}), $code == 3 ? () : "it is refused: $text");
	$valid++;
}
die "cannot find a valid manifest among the release's examples\n" unless $valid;

# --- the objects that ployzctl prints with --json, including the fields that it omits in a healthy cluster

my $new_schemas = schemas($NEW);
my %compared;

sub check_printed {
	my ($old_name, $new_name) = @_;
	return if $compared{$old_name}++;
	for my $key (sort keys %{ $schemas->{$old_name} }) {
		my ($was, $is) = ($schemas->{$old_name}{$key}, $new_schemas->{$new_name}{$key});
		check("JSON field $old_name.$key", $is ? () : 'it is gone') or next;
		my ($old_inner, $new_inner) = map { $_->{type} =~ /(\w*)$/ } $was, $is;
		check_printed($old_inner, $new_inner) if $was->{type} =~ /^(?:object|list|map) / && $schemas->{$old_inner};
	}
}
my @printed = map { /(?:session_json|codec_encode)\(\s*&(\w+)_schema/g } @$sources{ sort grep { m{^ployzctl/} } keys %$sources };
die "cannot find the objects that the release prints\n" unless @printed;
check_printed($_, $_) for grep { $schemas->{$_} } @printed;

done_testing();
