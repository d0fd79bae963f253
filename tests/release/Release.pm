# What the Perl parts of tests/release share: TAP, running the programs of two builds, and comparing JSON.
package Release;
use strict;
use warnings;
use Exporter 'import';
use File::Find;
use JSON::PP;

our @EXPORT = qw($OLD $NEW check done_testing slurp spew run run_json sources schemas field_types lost_fields lost_values);

# The directories of the release's programs, and of this tree's.
our $OLD = "$ENV{RELEASE}/build/bin";
our $NEW = "$ENV{BUILD}/bin";

my ($count, $failed) = (0, 0);
$| = 1;

# check NAME, PROBLEM…: passes if there is no problem. Each problem is a failed check, and is part of its name.
sub check {
	my ($name, @problems) = @_;
	print 'ok ', ++$count, ' - ', $name =~ tr/#//dr, "\n" unless @problems;
	print 'not ok ', ++$count, ' - ', "$name: $_" =~ tr/#\n/ /r, "\n" for @problems;
	$failed += @problems;
	return !@problems;
}

sub done_testing {
	print "1..$count\n";
	exit($failed ? 1 : 0);
}

sub slurp {
	open my $in, '<', $_[0] or die "cannot read $_[0]: $!\n";
	local $/;
	return <$in> // '';
}

sub spew {
	open my $out, '>', $_[0] or die "cannot write $_[0]: $!\n";
	print $out $_[1];
	close $out or die "cannot write $_[0]: $!\n";
}

# run COMMAND…: returns the exit code, and standard output and standard error as one text.
sub run {
	my $pid = open(my $from, '-|') // die "cannot fork: $!\n";
	if (!$pid) {
		open STDIN, '<', '/dev/null';
		open STDERR, '>&', \*STDOUT;
		exec { $_[0] } @_ or die "cannot run $_[0]: $!\n";
	}
	my $text = do { local $/; <$from> } // '';
	close $from;
	return ($? & 127 ? 128 + ($? & 127) : $? >> 8, $text);
}

# Returns the objects that a successful command prints.
sub run_json {
	my ($code, $text) = run(@_);
	die "cannot run @_: exit code $code: $text\n" if $code || !length $text;
	return map { decode_json($_) } split /\n/, $text;
}

# sources TREE: returns the text of each C file of the product, by its path in the tree.
sub sources {
	my ($tree) = @_;
	my %texts;
	my @directories = grep { -d } map { "$tree/$_" } 'lib', map { s{.*/}{}r } glob "$OLD/*";
	find({ no_chdir => 1, wanted => sub { $texts{ substr $_, 1 + length $tree } = slurp($_) if /\.[ch]$/ } }, @directories);
	return \%texts;
}

# schemas PROGRAMS: returns the fields of each wire object, as {OBJECT}{KEY}.
sub schemas {
	return { map { $_->{schema} => { map { $_->{key} => $_ } @{ $_->{fields} } } } run_json("$_[0]/ployzctl", qw(--json schema --all)) };
}

# field_types TEXT: returns the types of the values in JSON text, as {PATH}{TYPE}. The text may be a fragment, and may
# have the bare words with which transcripts mask values; those have the type `any`.
sub field_types {
	my (%types, @open, $key);
	for my $token ($_[0] =~ /("(?:[^"\\\n]|\\.)*":?|[][{}\n]|[^][{}",\s]+)/g) {
		if ($token eq "\n") {
			undef $key;
			@open = ();
		} elsif ($token =~ /^"(.*)":\z/) {
			$key = $1;
		} elsif ($token =~ /^[]}]/) {
			pop @open;
		} else {
			my $path = ($open[-1] // '') . (defined $key ? ".$key" : @open ? '[]' : '');
			my $type = $token eq '{' ? 'object' : $token eq '[' ? 'list' : $token =~ /^"/ ? 'string'
				: $token =~ /^-?\d/ ? 'number' : $token =~ /^(true|false)\z/ ? 'boolean' : 'any';
			$types{$path}{$type} = 1 if $path =~ /\./;
			push @open, $path if $token =~ /^[[{]/;
			undef $key;
		}
	}
	return \%types;
}

# lost_fields OLD-TEXT, NEW-TEXT: describes each JSON field that the new text lacks, or has with another type. The
# fields within a lost field are left out. So are the keys of `upstream_errors`, which are the addresses of the upstreams
# that fail at that moment.
sub lost_fields {
	my ($old, $new) = map { field_types($_) } @_;
	my (@lost, @problems);
	for my $path (sort keys %$old) {
		next if $path =~ /\.upstream_errors\./ || grep { $path =~ /^\Q$_\E[.[]/ } @lost;
		if (!$new->{$path}) {
			push @lost, $path;
			push @problems, "the JSON field $path is missing";
		} elsif (!$new->{$path}{any}) {
			push @problems, map { "the JSON field $path is no longer a $_" }
				grep { $_ ne 'any' && !$new->{$path}{$_} } sort keys %{ $old->{$path} };
		}
	}
	return @problems;
}

# lost_values OLD, NEW, PATH: describes each part of a decoded value that the new one lacks. Objects and lists may have
# grown, but the items of a list keep their order.
sub lost_values {
	my ($old, $new, $path) = @_;
	my $json = JSON::PP->new->allow_nonref->canonical;

	if (ref $old eq 'HASH' && ref $new eq 'HASH') {
		return map { exists $new->{$_} ? lost_values($old->{$_}, $new->{$_}, "$path.$_") : "$path.$_ is missing" } sort keys %$old;
	}
	if (ref $old eq 'ARRAY' && ref $new eq 'ARRAY') {
		my ($next, @problems) = (0);
		for my $item (@$old) {
			my ($found) = grep { !lost_values($item, $new->[$_], '') } $next .. $#$new;
			push @problems, $next < @$new ? lost_values($item, $new->[$next], "$path\[]") : "an item of $path\[] is missing"
				unless defined $found;
			$next = ($found // $next) + 1;
		}
		my %seen;
		return grep { !$seen{$_}++ } @problems;
	}
	my ($was, $is) = map { $json->encode($_) } $old, $new;
	return $was eq $is ? () : "$path was $was and is $is";
}

1;
