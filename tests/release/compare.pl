#!/usr/bin/perl
# Prints what the JSON lines of the file NEW have lost of those of OLD, one loss per line.
#
#   compare.pl fields OLD NEW   fields and their types
#   compare.pl values OLD NEW   every value; NEW may have more lines and fields
use strict;
use warnings;
use lib 'tests/release';
use JSON::PP;
use Release;

my ($what, @files) = @ARGV;
# The features of a namespace's head are left out, because they described the programs that it needed, and not its data.
my $json = JSON::PP->new->utf8->filter_json_object(sub { delete $_[0]{features} if $_[0]{namespace}; return });
my @texts = map { join '', map { $json->encode($json->decode($_)) . "\n" } split /\n/, slurp($_) } @files;

print "$_\n" for $what eq 'fields' ? lost_fields(@texts) : lost_values((map { [ map { decode_json($_) } split /\n/ ] } @texts), '');
