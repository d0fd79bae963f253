# Reads and writes whole files, and reads the output of commands.
package Files;
use strict;
use warnings;
use Exporter 'import';
use File::Basename 'dirname';
use File::Path 'make_path';

our @EXPORT = qw(contents store output_of);

# Returns undef if the file cannot be read.
sub contents {
	my ($path) = @_;
	open my $in, '<', $path or return undef;
	local $/;
	return scalar <$in>;
}

# Replaces the file in one step, so that an interruption leaves no part of it.
sub store {
	my ($path, $text) = @_;
	make_path dirname $path;
	open my $out, '>', "$path.$$" or die "cannot write $path: $!\n";
	print $out $text;
	close $out and rename "$path.$$", $path or die "cannot write $path: $!\n";
}

sub output_of {
	my @command = @_;
	open my $in, '-|', @command or die "cannot run $command[0]: $!\n";
	chomp(my @lines = <$in>);
	close $in or die "cannot continue: `@command` has failed\n";
	return @lines;
}

1;
