# The files and commands that the scripts of this folder share.
package Alike;
use strict;
use warnings;
use Exporter 'import';
use JSON::PP;

our @EXPORT = qw(capture in_project read_json read_text write_json write_text);

my $json = JSON::PP->new->canonical->utf8;

sub read_text {
	my ($path) = @_;
	open my $file, '<', $path or die "cannot read $path: $!\n";
	local $/;
	return scalar <$file>;
}

sub write_text {
	my ($path, $text) = @_;
	open my $file, '>', $path or die "cannot create $path: $!\n";
	print $file $text;
	close $file or die "cannot write $path: $!\n";
}

sub read_json { return $json->decode(read_text $_[0]) }
sub write_json { return write_text $_[0], $json->encode($_[1]) }

# Runs a command, and returns its exit code, its output and its messages.
sub capture {
	my (@command) = @_;
	my @files = map { open my $file, '+>', undef or die "cannot create a temporary file: $!\n"; $file } 1, 2;
	my $pid = fork // die "cannot fork: $!\n";
	if (!$pid) {
		open STDIN, '<', '/dev/null' and open STDOUT, '>&', $files[0] and open STDERR, '>&', $files[1] and exec @command;
		die "cannot run $command[0]: $!\n";
	}
	waitpid $pid, 0;
	local $/;
	return $? & 127 ? 128 + ($? & 127) : $? >> 8, map { seek $_, 0, 0; scalar(<$_>) // '' } @files;
}

# Like `capture`, in the directory of a project and with only its variables.
sub in_project {
	my ($project, @command) = @_;
	my %variables = (
		(map { $_ => $ENV{$_} } grep { defined $ENV{$_} } qw(PATH DOCKER_HOST DOCKER_CONFIG PLOYZ_DIR)),
		%{ $project->{variables} },
		HOME => '/home/user',
		PWD => $project->{directory},
		COMPOSE_PROJECT_NAME => $project->{name},
		COMPOSE_FILE => join(':', @{ $project->{files} }),
	);
	return capture qw(timeout -k 5 300 env -i -C), $project->{directory}, (map {"$_=$variables{$_}"} keys %variables), @command;
}

1;
