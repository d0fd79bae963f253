#!/usr/bin/perl
# Stands in for each program that `ployzctl dev` starts; the name of the link selects its behaviour.
# Its command line is appended to $FAKES/started. If the shell script $FAKES/NAME.sh exists, it runs first, and
# a non-zero exit status is passed on. $FAKES/NAME.status sets the STATUS= of a daemon, and SIGUSR1 resets it.
# `meshd --needs-userspace` succeeds if the file $FAKES/userspace exists.
use strict;
use warnings;
use Socket;

my $name = $0 =~ s,.*/,,r;
my $line = "$name @ARGV";
exec @ARGV if $name eq 'open-store';

sub append {
	open my $out, '>>', $_[0] or die "cannot write $_[0]: $!\n";
	print $out "$_[1]\n";
}

sub setting {
	open my $in, '<', $_[0] or die "cannot read $_[0]: $!\n";
	return (map { /^$_[1] = (.*)/ } <$in>)[0];
}

my $listener;

sub listen_at {
	my ($family, $address) = @_;
	socket $listener, $family, SOCK_STREAM, 0;
	setsockopt $listener, SOL_SOCKET, SO_REUSEADDR, 1;
	bind $listener, $address or die "cannot bind: $!\n";
	listen $listener, 64;
}

sub listen_unix {
	unlink $_[0];
	listen_at(AF_UNIX, pack_sockaddr_un($_[0]));
}

sub notify {
	socket my $socket, AF_UNIX, SOCK_DGRAM, 0;
	send $socket, $_[0], 0, pack_sockaddr_un($ENV{NOTIFY_SOCKET});
}

sub prepare {
	my ($config) = $line =~ /--config (\S+)/;
	my ($run, $credentials) = map { setting($config, $_) } qw(run credentials);
	mkdir $credentials;
	append("$credentials/machine", 'm1');
	append("$credentials/operator.conf", 'user = operator');
	append("$run/nats.conf", 'port = ' . setting($config, 'bus') =~ s/.*://r);
	append("$run/store/store.conf", 'port = ' . setting($config, 'store-listen') =~ s/.*://r);
}

$| = 1;
if ($line eq 'nats-server --version') {
	print "nats-server: v2.10.27\n";
	exit;
}
if ($line eq 'haproxy -v') {
	print "HAProxy version 2.6.12-1\n";
	exit;
}
append("$ENV{FAKES}/started", $line);
exit($? >> 8) if -e "$ENV{FAKES}/$name.sh" && system('sh', "$ENV{FAKES}/$name.sh", @ARGV);
exit(-e "$ENV{FAKES}/userspace" ? 0 : 1) if $line =~ /--needs-userspace/;
exit if $line =~ /--join/;
prepare() if $line =~ /^meshd .*--prepare/;
exit if $line =~ /--prepare|--hardware/;

$SIG{HUP} = sub { append("$ENV{FAKES}/started", "$name reloads") };
if ($name eq 'nats-server') {
	listen_at(AF_INET, pack_sockaddr_in(setting($ARGV[1], 'port'), INADDR_LOOPBACK));
} elsif ($name eq 'haproxy') {
	listen_unix($ARGV[-1] =~ s/cfg$/sock/r);
} elsif ($name eq 'wireguard-go') {
	mkdir '/run/wireguard';
	listen_unix("/run/wireguard/$ARGV[-1].sock");
} elsif ($name eq 'engine' || $name eq 'podman') {
	listen_unix($ARGV[-1] =~ s,^unix://,,r);
	close $_ while accept $_, $listener;
} else {
	my $status = -e "$ENV{FAKES}/$name.status" && setting("$ENV{FAKES}/$name.status", 'status');
	$SIG{USR1} = sub { notify("X_PLOYZ_PROBLEMS=\nSTATUS=running") };
	my ($problem) = ($status || '') =~ /^problem: (.*)/;
	notify(($problem ? "X_PLOYZ_PROBLEMS=$problem\n" : '') . ($status ? "STATUS=$status\n" : '') . 'READY=1');
}
sleep while 1;
