#!/usr/bin/perl
# Tests the model of `make check-histories`, and that a run which cannot start does not pass.
use strict;
use warnings;
use lib 'tests/histories';
use Model;
use Test::More;

# name => namespace, gateway, sent, acked
my %ROWS = (
	early => [ 'shop', 'm1', 1, 2 ],
	unanswered => [ 'shop', 'm1', 3, undef ],
	in_copy => [ 'shop', 'm1', 9, 11 ],
	after_copy => [ 'shop', 'm1', 13, 14 ],
	in_restore => [ 'shop', 'm1', 20, 21 ],
	cut_off => [ 'shop', 'm2', 23, 24 ],
	late => [ 'shop', 'm1', 23, 24 ],
	healed => [ 'shop', 'm2', 31, 32 ],
	foreign => [ 'other', 'm1', 1, 2 ],
);
my %records;
@{ $records{$_} }{qw(name namespace gateway sent acked)} = ($_, @{ $ROWS{$_} }) for keys %ROWS;

my $live = [ Model::span('shop', 0, 0) ];
my $copy = Model::capture($live, 10, 12);
my $resumed = Model::span('shop', 20, 22);

# The content, the records that it must have, and those that it must not have.
for (
	[ 'a volume', $live, 'after_copy cut_off early healed in_copy in_restore late', 'foreign' ],
	[ 'a snapshot', $copy, 'early', 'after_copy cut_off foreign healed in_restore late' ],
	[ 'a restored volume', [ @$copy, $resumed ], 'cut_off early healed late', 'after_copy foreign' ],
	[ 'a failover from a machine that is cut off', [ @$copy, { %$resumed, cut_off => { gateway => 'm2', until => 30 } } ],
		'early healed late', 'after_copy foreign' ],
	[ 'a later copy of a restored volume', Model::capture([ @$copy, $resumed ], 25, 26), 'cut_off early late',
		'after_copy foreign healed' ],
	[ 'a branch', [ @$copy, Model::span('other', 0, 0) ], 'early foreign', 'after_copy cut_off healed in_restore late' ],
	[ 'an adopted copy', Model::exactly(qw(early late)), 'early late',
		'after_copy cut_off foreign healed in_copy in_restore unanswered' ],
) {
	my ($name, $content, $must, $must_not) = @$_;
	is "@{[ sort @{ Model::compare($content, \%records)->{missing} } ]}", $must, "$name must have: $must";
	is "@{[ sort @{ Model::compare($content, \%records, keys %records)->{forbidden} } ]}", $must_not, "$name must not have: $must_not";
}
is_deeply Model::compare($live, \%records, 'invented')->{forbidden}, ['invented'], 'a record that no client has sent is forbidden';

for ([ PATTERNS => 'typo' ], [ MINUTES => 'ten' ], [ SEED => '-1' ]) {
	my ($variable, $value) = @$_;
	local $ENV{$variable} = $value;
	my $output = `tests/histories/run 2>&1`;
	isnt $?, 0, "$variable=$value fails";
	like $output, qr/^histories: ops=0 refused=0 violations=1\n\z/m, 'and the last line shows it';
}
done_testing;
