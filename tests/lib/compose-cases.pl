# Runs `ployzctl convert` on small projects, and prints TAP. Usage: compose-cases.pl DIRECTORY FILE…
#
#   === TITLE        begins a project called shop, and its compose.yaml; \xNN is a byte
#   --- PATH         begins another file
#   $ ARGUMENTS      converts again, with these arguments; NAME=VALUE is a variable
#   = A|B|C JSON     the manifest has this value at that path. The path begins at a service; or with `|`, at the top.
#                    A variable that refers to a secret is shown as <VALUE>.
#   ! REGEX          the project is refused with this message
#   ~ REGEX          it is accepted with this message
#   ^ REGEX          nothing that is printed matches
use strict;
use warnings;
use File::Basename qw(dirname);
use File::Path qw(make_path);
use JSON::PP;
use Test::More;

my $json = JSON::PP->new->utf8->allow_nonref;
my $work = shift;
my ($title, $directory, $file, $result, $count);

sub capture {
	my @command = @_;
	local $/;
	my $pid = open(my $pipe, '-|') // die "cannot fork: $!\n";
	if (!$pid) {
		open STDERR, '>', "$work/stderr" or die "cannot write to $work: $!\n";
		exec 'env', '-i', '-C', $directory, 'HOME=/home/user', map({ "$_=$ENV{$_}" } grep { /SAN_OPTIONS$/ } keys %ENV), @command;
	}
	my $out = <$pipe>;
	close $pipe;
	open my $errors, '<', "$work/stderr" or die "cannot read from $work: $!\n";
	return { status => $?, out => $out, err => scalar <$errors> };
}

sub convert {
	my @variables = grep { /^\w+=/ } @_;
	my $got = capture(@variables, "$ENV{BUILD}/bin/ployzctl", qw(convert -o json), grep { !/^\w+=/ } @_);
	return $got if $got->{status};
	my $secrets = decode_json(capture(@variables, "$ENV{BUILD}/tool/compose-dump")->{out})->{secrets};
	$got->{manifest} = { %{ decode_json($got->{out}) }, secrets => $secrets };
	for my $service (values %{ $got->{manifest}{services} }) {
		$_ = '<' . JSON::PP->new->decode($secrets->{ $_->{secret} })->{ $_->{field} } . '>'
			for grep { ref && $_->{field} && $secrets->{ $_->{secret} } } values %{ $service->{env} // {} };
	}
	return $got;
}

sub holds {
	my ($kind, $text) = @_;
	return unlike("$result->{out}$result->{err}", qr/$text/, "$title: no $text") if $kind eq '^';
	return fail("$title: $text: status $result->{status}") if $result->{status} != ($kind eq '!' ? 2 << 8 : 0);
	return ok(scalar($result->{err} =~ /$text/m), "$title: $text") if $kind ne '=';
	my ($path, $expected) = split ' ', $text, 2;
	my $value = $result->{manifest};
	$value = ref $value eq 'ARRAY' ? $value->[$_] : $value->{$_} for split /\|/, $path =~ /^\|(.*)/ ? $1 : "services|$path";
	return is($json->canonical->encode($value), $json->encode($json->decode($expected)), "$title: $path");
}

while (my $line = <>) {
	if ($line =~ /^=== (.*)/) {
		($title, $directory, $file, $result) = ($1, "$work/" . ++$count . '/shop', 'compose.yaml');
	} elsif ($line =~ /^--- (.*)/) {
		($file, $result) = ($1);
	} elsif ($line =~ /^\$ (.*)/) {
		$result = convert(split ' ', $1);
	} elsif (my @check = $line =~ /^([=!~^]) (.*)/) {
		$result //= convert();
		holds(@check) or diag $result->{err};
	} elsif (!$result) {
		make_path(dirname("$directory/$file"));
		open my $handle, '>>', "$directory/$file" or die "cannot write $file: $!\n";
		print $handle $line =~ s/\\x(\p{AHex}{2})/chr hex $1/ger;
	}
}
done_testing;
