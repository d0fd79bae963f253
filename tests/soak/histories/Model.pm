# Decides which records a copy of a volume must, may and must not have (pure).
#
# A record is { name, namespace, gateway, sent, acked }, with the times at which a client sent it and got its
# acknowledgement, if any. A content is a list of spans. A span is a time in which the copy, or one from which it
# descends, took the writes of a namespace. A command takes effect at an unknown instant between its beginning and its
# end, so each edge of a span has two times:
#
#        may_from     must_from               must_to     may_to
#   ────────┼────────────┼───────────────────────┼───────────┼────────
#   must not     may                must              may      must not
#
# In a span with `cut_off`, the records through that gateway are optional up to its time `until`. A span with `names`
# has exactly these records.
package Model;
use strict;
use warnings;
use List::Util qw(any min);

our $NEVER = 9**9**9;

# The place of a record in the index beside the journal. Its name has the namespace's letter, a machine and a number.
sub offset_of {
	my ($letter, $machine, $number) = $_[0] =~ /^([a-z])([1-3])\.(\d+)$/ or die "$_[0] is no record\n";
	return (($number * 3 + $machine) * 26 + ord($letter) - ord('a')) * 8;
}

sub span {
	my ($namespace, $may_from, $must_from) = @_;
	return { namespace => $namespace, may_from => $may_from, must_from => $must_from, must_to => $NEVER, may_to => $NEVER };
}

sub exactly {
	return [ { names => { map { $_ => 1 } @_ } } ];
}

# The content of a copy that was taken between the two times.
sub capture {
	my ($content, $began, $ended) = @_;
	return [ map { $_->{names} ? $_ : { %$_, must_to => min($_->{must_to}, $began), may_to => min($_->{may_to}, $ended) } }
			@$content ];
}

sub span_must {
	my ($span, $record) = @_;
	return $span->{names}{ $record->{name} } if $span->{names};
	return 0 if $record->{namespace} ne $span->{namespace} || !defined $record->{acked};
	my $cut_off = $span->{cut_off};
	return 0 if $cut_off && $record->{gateway} eq $cut_off->{gateway} && $record->{sent} <= $cut_off->{until};
	return $record->{sent} >= $span->{must_from} && $record->{acked} <= $span->{must_to};
}

# A request without an acknowledgement can arrive at any later time.
sub span_may {
	my ($span, $record) = @_;
	return $span->{names}{ $record->{name} } if $span->{names};
	return 0 if $record->{namespace} ne $span->{namespace};
	return ($record->{acked} // $NEVER) >= $span->{may_from} && $record->{sent} <= $span->{may_to};
}

sub must {
	my ($content, $record) = @_;
	return any { span_must $_, $record } @$content;
}

sub may {
	my ($content, $record) = @_;
	return any { span_may $_, $record } @$content;
}

# Compares the names that a copy has with a content. `records` has all records by name. Returns the names that are
# missing, and those that must not be there.
sub compare {
	my ($content, $records, @names) = @_;
	my %has = map { $_ => 1 } @names;
	my @missing = grep { !$has{ $_->{name} } && must $content, $_ } values %$records;
	return {
		missing => [ map { $_->{name} } sort { $a->{sent} <=> $b->{sent} } @missing ],
		forbidden => [ grep { !$records->{$_} || !may $content, $records->{$_} } @names ],
	};
}

1;
