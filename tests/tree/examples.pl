#!/usr/bin/perl
# Finds the examples in the code of Markdown files, and gives each to its parser. Prints `ok KIND FILE: EXAMPLE` or
# `refused KIND FILE: EXAMPLE => REASON` for each. Needs the programs and the tools in PATH.
#
#   examples.pl FILE…
#
#   configuration   `key = value`
#   yaml            a block or a span that begins with `key:` or `{key:`
#   command         ployzctl in a line of shell; in a span, also a verb alone, and arguments may be missing
#   option          a span that begins with an option and its value, which some verb must accept
#
# In a command, a word in capitals stands for a value.
use strict;
use warnings;
use File::Temp 'tempdir';
use IPC::Open2;
use JSON::PP;
use Text::ParseWords 'shellwords';

my $work = tempdir(CLEANUP => 1);
my $json = JSON::PP->new;
open2(my $answers, my $requests, 'parse-only');

sub write_file {
	my ($name, $text) = @_;
	open my $out, '>', "$work/$name" or die "examples.pl: cannot write $work/$name: $!\n";
	print $out "$text\n";
}

sub output {
	my ($command) = @_;
	my $output = `$command`;
	die "examples.pl: cannot run `$command`: status $?\n" if $?;
	return $output;
}

# This function and those named check_* return the reason for a refusal, or an empty string.
sub parse {
	print $requests $json->encode([ map {"$_"} @_ ]), "\n";
	my $reason = '';
	while (my $line = <$answers>) {
		return '' if $line eq "accepted\n";
		return $reason || 'no message' if $line eq "refused\n";
		$reason .= $line;
	}
	die "examples.pl: cannot parse `@_`: parse-only has exited: $reason\n";
}

# --- ployz.conf

my %readers;
for my $daemon (map { m{(.*)/} } glob '*d/bus.c') {
	push @{ $readers{$_} }, $daemon for output("$daemon --help") =~ /^  --(\S+)/mg;
}

# A daemon ignores keys that it does not know, because all daemons share the file.
sub check_configuration {
	my ($line) = @_;
	my $daemons = $readers{ $line =~ s/ *=.*//r } or return 'no daemon has this key';
	write_file 'ployz.conf', $line;
	for my $daemon (@$daemons) {
		my $output = `$daemon --config '$work/ployz.conf' --check 2>&1`;
		return $output || "$daemon has failed" if $?;
	}
	return '';
}

# --- manifests and Compose files

# The places that a fragment may have, each as a path and the other keys that the object there needs.
my $PORTS = 'ports: {' . join(', ', map { (qw(http https rpc smtp))[$_] . ": {port: 800$_}" } 0 .. 3) . '}';
my %NEEDS = (
	manifest => {
		'' => [ 'namespace: shop', 'services: {web: {image: a}}' ],
		'services' => ['db: {image: a}'],
		'services web' => [ 'image: a', $PORTS ],
		'services web routes - http' => [ 'port: http', 'hosts: [shop.example.com]', 'tls: auto' ],
		'services web ready http' => ['port: http'],
	},
	compose => {
		'' => [ 'name: shop', 'services: {web: {image: a, volumes: ["data:/data"]}}', 'volumes: {data: {}}' ],
		'services' => ['db: {image: a}'],
		'services web' => ['image: a'],
		'services web depends_on db' => ['condition: service_started'],
		'services web ports -' => [ 'target: 80', 'published: 8080' ],
	},
);
my %PLACES = (
	manifest => [ 'services web', '', 'volumes data', map {"services web $_"} 'routes - http', 'ready', 'ready http', 'env NAME' ],
	compose => [ 'services web', '', 'volumes data', 'networks default', map {"services web $_"} 'depends_on db', 'ports -' ],
	extension => [ 'services web x-ployz', 'services web x-ployz ready' ],
);

# Returns a whole document that has the fragment at this place.
sub embed {
	my ($format, $place, $text) = @_;
	my @path = split ' ', $place;
	while (1) {
		for my $needed ($text =~ /^\{/ ? () : @{ $NEEDS{$format}{"@path"} // [] }) {
			my $key = $needed =~ s/:.*//r;
			$text .= "\n$needed" unless $text =~ /^$key:/m;
		}
		my $key = pop @path // return $text;
		$text = ($key eq '-' ? "-\n" : "$key:\n") . $text =~ s/^/  /mgr;
	}
}

sub check_compose {
	my ($text) = @_;
	write_file 'compose.yaml', $text;
	write_file 'Dockerfile', 'FROM a';
	local %ENV = (%ENV, map { $_ => 'example' } $text =~ /\$\{(\w+)(?::?\?|\})/g);
	return join "\n", @{ $json->decode(output "cd '$work' && compose-dump")->{errors} };
}

# A fragment must be valid at one place: in a manifest, under `x-ployz`, or in the guide to Compose among its own keys.
sub check_yaml {
	my ($text, $file) = @_;
	my @groups = $text =~ /x-ployz|^name:/ ? 'compose' : qw(manifest extension);
	my @reasons;
	push @groups, 'compose' if $file =~ /compose\.md$/ && $groups[0] ne 'compose';
	$text =~ s/: NAME\b/: name/g;
	for my $group (@groups) {
		my $format = $group eq 'manifest' ? 'manifest' : 'compose';
		for my $place (@{ $PLACES{$group} }) {
			my $document = embed $format, $place, $text;
			push @reasons, ($format eq 'compose' ? check_compose $document : parse 'manifest', $document) || return '';
		}
	}
	return (grep({ !/unknown key|is missing/ } @reasons), @reasons)[0];
}

# --- commands

my @verbs = output('ployzctl --help') =~ /^  ([a-z][a-z-]+(?: [a-z][a-z-]+)?) /mg;
my $VERB = join '|', @verbs;
my %VALUES = (N => 1, NUMBER => 1, PORT => 1, DURATION => '1m', ADDRESS => '192.0.2.1');

sub words {
	my ($text) = @_;
	$text =~ s/\[([A-Z]+)\]/$1/g;
	$text =~ s/ …//g;
	return map { s{(?<![\w-])([A-Z]+)\b}{$VALUES{$1} // lc $1}ger } shellwords $text;
}

sub check_command {
	my ($text, undef, $inline) = @_;
	my $reason = parse $inline ? 'mention' : 'command', words $text;
	return $inline && $reason =~ /needs a value/ ? '' : $reason;
}

sub check_option {
	my @words = words shift;
	my @reasons;
	push @reasons, parse('mention', split(' '), @words) || return '' for @verbs;
	return (grep({ !/unknown option/ } @reasons), @reasons)[0];
}

# Returns the arguments of each ployzctl in a line of shell.
sub commands {
	my ($line) = @_;
	return map { s/ +\d>$|[ >]+$//r } $line =~ /(?<![\w-])ployzctl +(?=[\w-])((?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^|;&<>)#"])+>?)/g;
}

# --- Markdown: these functions return [KIND, EXAMPLE, INLINE] for each example

my $YAML = qr/\A(?:#.*\n)*\{?[a-z][\w-]*:\s/;
# These belong to Prometheus, mount(8) and cp(1).
my $FOREIGN = qr/^(?:scrape_configs:|o: bind$|type: tmpfs$|cp -a$)/m;

sub in_line {
	my ($line, $inline) = @_;
	return [ configuration => $line ] if $line =~ /^[\w-]+ +=/ || $line =~ /^([\w-]+)=[^\$]/ && $readers{$1};
	return map { [ command => $_, $inline ] } commands $line;
}

sub in_block {
	my ($language, $text) = @_;
	my ($indent) = $text =~ /^( *)/;
	$text =~ s/^$indent//mg;
	return [ yaml => $text ] if $language =~ /^ya?ml$/ || !$language && $text =~ $YAML;
	return [ command => $1 =~ s/",\s*/" /gr ] if $text =~ /"command": "ployzctl",\s*"args": \[(.*?)\]/s;
	$text =~ s/\\\n//g;
	my $is_session = $language eq 'console' || $text =~ /^\$ /;
	return map { in_line $_ } $is_session ? $text =~ /^\$ (.*)/mg : split /\n/, $text;
}

sub in_span {
	my ($text) = @_;
	return [ yaml => $text ] if $text =~ $YAML;
	return [ option => $text ] if $text =~ /^--[a-z-]+[ =]/;
	return in_line $text =~ s/^(?=(?:$VERB) (?!=))/ployzctl /r, 1;
}

sub in_file {
	my ($file) = @_;
	open my $in, '<', $file or die "examples.pl: cannot read $file: $!\n";
	my $text = do { local $/; <$in> };
	my @examples;
	push @examples, in_block "$1", "$2" while $text =~ s/^ *```(\w*)\n(.*?)^ *```$//ms;
	push @examples, in_block '', "$1" while $text =~ s/(?<=\n\n)((?: {4}.*\n)+)//;
	# The first column of this table has the commands of Compose.
	$text =~ s/^(\| `docker compose` \|.*\n(?:\|.*\n)+)/$1 =~ s{^\|[^|]*}{}mgr/me;
	return grep { $_->[1] !~ $FOREIGN } @examples, map { in_span s/\s+/ /gr } $text =~ /`([^`]+)`/g;
}

my %checks = (configuration => \&check_configuration, yaml => \&check_yaml, command => \&check_command, option => \&check_option);
for my $file (@ARGV) {
	for my $example (in_file $file) {
		my ($kind, $text, $inline) = @$example;
		my $reason = $checks{$kind}->($text, $file, $inline);
		my $line = $reason ? "refused $kind $file: $text => $reason" : "ok $kind $file: $text";
		print $line =~ s/\s+/ /gr, "\n";
	}
}
