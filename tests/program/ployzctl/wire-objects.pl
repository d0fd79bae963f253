#!/usr/bin/perl
# Prints ployz-wire(7) with the section OBJECTS made from the codec's tables. The result is committed, because a cross
# build and `make site` cannot run ployzctl.
#
#   ployzctl --json schema --all | wire-objects.pl PAGE
use strict;
use warnings;
use JSON::PP 'decode_json';

my $objects = qq(.\\" Do not edit this section: UPDATE=1 tests/program/ployzctl/schemas.t generates it.\n);
my @schemas = map { decode_json $_ } <STDIN> or die "cannot generate OBJECTS: the input has no schema\n";
for my $schema (@schemas) {
	$objects .= ".Ss $schema->{schema}\n";
	next unless @{ $schema->{fields} };
	$objects .= ".Bl -tag -width 14n -compact\n";
	for my $field (@{ $schema->{fields} }) {
		my $text = $field->{type};
		$text .= ', required' if $field->{required};
		$text .= "; $field->{note}" if defined $field->{note};
		$objects .= ".It Cm $field->{key}\n" . ($text =~ s/\\/\\e/gr) . "\n";
	}
	$objects .= ".El\n";
}
utf8::encode $objects;

my $page = do { local $/; <<>> };
$page =~ s/^\.Sh OBJECTS\n\K.*?(?=^\.Sh )/$objects/ms or die "cannot generate OBJECTS: the page has no such section\n";
print $page;
