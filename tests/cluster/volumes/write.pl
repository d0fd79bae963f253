#!/usr/bin/perl
# Writes numbered lines to a namespace's journal through each gateway, until it is killed.
#
#   write.pl NAMESPACE FILE GATEWAY…   appends each line that the service has acknowledged to FILE
use strict;
use warnings;
use HTTP::Tiny;
use Time::HiRes 'sleep';

my $PAUSE_S = 0.3;
my ($namespace, $file, @gateways) = @ARGV;

sub write_through {
	my ($gateway) = @_;
	my $http = HTTP::Tiny->new(timeout => 3, keep_alive => 0, proxy => undef, http_proxy => undef);
	open my $acked, '>>', $file or die "write.pl: cannot open $file: $!\n";
	for (my $number = 1; ; $number++) {
		my $line = "$gateway-$$-$number";
		my $response = $http->get("http://$namespace.test/append/$line/data/journal", { peer => $gateway });
		syswrite $acked, "$line\n" if $response->{success} && $response->{content} eq "stored\n";
		sleep $PAUSE_S;
	}
}

my @writers = map { (fork // die "write.pl: cannot fork: $!\n") || write_through $_ } @gateways;
$SIG{TERM} = sub { kill TERM => @writers };
1 while wait > 0;
