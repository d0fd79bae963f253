#!/usr/bin/perl
# stall.pl SEED PID: suspends the process for up to 8 s at random times, until SIGTERM.
use strict;
use warnings;
use Time::HiRes qw(sleep);

my ($seed, $pid) = @ARGV;
srand $seed;
local $SIG{TERM} = sub { kill 'CONT', $pid; exit };
while (kill 'STOP', $pid) {
	sleep 2 + rand 6;
	kill 'CONT', $pid;
	sleep 5 + rand 20;
}
