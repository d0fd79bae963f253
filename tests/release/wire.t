#!/usr/bin/perl
# test: long, 1 s
# The subjects and wire objects of a release, as `ployzctl schema` prints them. Machines of both versions exchange them
# during an upgrade, and the store keeps them.
use strict;
use warnings;
use lib 'tests/release';
use Release;

my ($old, $new) = map { schemas($_) } $OLD, $NEW;
my %compared;

# Returns the bounds of an integer or of a string's length.
sub bounds {
	local $_ = shift;
	return /^integer (-?\d+) to (\d+)$/ ? ($1, $2) : /^integer from (-?\d+)$/ ? ($1, 9**9**9) : /at most (\d+)/ ? (0, $1) : (0, 9**9**9);
}

# Whether the new type has every value of the old one. Objects are compared by their fields, so they may be renamed.
sub includes {
	my ($was, $is) = @_;

	if ($was =~ / \| /) {
		my %values = map { $_ => 1 } split / \| /, $is;
		return !grep { !$values{$_} } split / \| /, $was;
	}
	if ($was =~ /^(integer|string)\b/ && $is =~ /^$1\b/) {
		my ($old_min, $old_max, $new_min, $new_max) = map { bounds($_) } $was, $is;
		return $new_min <= $old_min && $new_max >= $old_max;
	}
	my ($old_form, $old_name, $new_form, $new_name) = map { /^(.*?)(\w*)$/ } $was, $is;
	return $is =~ /^\Q$was\E(?: or |$)/ unless $old_form && $old->{$old_name} && $new->{$new_name};
	compare($old_name, $new_name);
	return $old_form eq $new_form;
}

sub compare {
	my ($old_name, $new_name) = @_;
	my ($was, $is) = ($old->{$old_name}, $new->{$new_name});

	return if $compared{"$old_name $new_name"}++;
	for my $key (sort keys %$was) {
		check("field $old_name.$key", !$is->{$key} ? 'it is gone'
			: includes($was->{$key}{type}, $is->{$key}{type}) ? () : "its type was '$was->{$key}{type}' and is '$is->{$key}{type}'");
	}
	check("object $old_name", map { "the field $_ has become required" }
		grep { $is->{$_}{required} && !($was->{$_} // {})->{required} } sort keys %$is);
}

my %subjects = map { $_->{subject} => $_ } run_json("$NEW/ployzctl", qw(--json schema));
for my $was (run_json("$OLD/ployzctl", qw(--json schema))) {
	my $is = $subjects{ $was->{subject} };
	my %askers = map { $_ => 1 } split ' ', ($is // {})->{askers} // '';

	check("subject $was->{subject}", !$is ? 'it is gone' : (
		(map { "its $_ has changed" } grep { ($was->{$_} // '') ne ($is->{$_} // '') } qw(kind owner)),
		(map { "$_ may no longer send it" } grep { !$askers{$_} } split ' ', $was->{askers} // ''))) or next;
	compare($was->{$_}, $is->{$_}) for grep { $was->{$_} } qw(object answer);
}
done_testing();
