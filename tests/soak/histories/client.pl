#!/usr/bin/perl
# Writes numbered records to a namespace's journal and its index through one gateway, until it is killed.
#
#   client.pl NAMESPACE PREFIX ADDRESS   prints `sent RECORD TIME` before each request, and `acked RECORD TIME`
use strict;
use warnings;
use lib 'tests/soak/histories';
use HTTP::Tiny;
use History;
use Model;

my ($namespace, $prefix, $address) = @ARGV;
my $http = HTTP::Tiny->new(timeout => 3, keep_alive => 0, proxy => undef, http_proxy => undef);

$| = 1;
for (my $number = 1; ; $number++) {
	my $record = "$prefix.$number";
	printf "sent %s %.6f\n", $record, now;
	my $offset = Model::offset_of($record);
	my $response = $http->get("http://$namespace.test/indexed/$offset/$record/data/journal", { peer => $address });
	printf "acked %s %.6f\n", $record, now if $response->{success} && $response->{content} eq "stored\n";
	# The pause grows, because testsvc returns only 64 KiB of a file.
	pause 0.3 + $number / 500;
}
