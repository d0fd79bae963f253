# Runs ployzctl and other programs in the background, with or without a terminal.
package Command;
use strict;
use warnings;
use History;
use POSIX qw(WNOHANG _exit);

my $count = 0;
my %running; # by pid

# Options: `input`, its standard input; `keys`, to type into that later; `stdout`, a file that takes the standard output.
sub spawn {
	my ($class, $options, @argv) = @_;
	my $self = bless { file => "$ENV{WORK}/output." . $count++, text => "@argv" }, $class;
	pipe my $input, $self->{keys} or die "cannot make a pipe: $!\n";
	$self->{pid} = fork // die "cannot fork: $!\n";
	if (!$self->{pid}) {
		$SIG{PIPE} = 'DEFAULT';
		open(STDIN, '<&', $input) && open(STDERR, '>>', $self->{file}) &&
			open(STDOUT, '>>', $options->{stdout} // $self->{file}) && exec @argv;
		_exit 127;
	}
	$self->type($options->{input}) if defined $options->{input};
	close delete $self->{keys} if !$options->{keys};
	return $running{ $self->{pid} } = $self;
}

# Further options: `through`, the machine that gets the command; `terminal`.
sub ployzctl {
	my ($class, $options, @words) = @_;
	my $through = $options->{through} // 'm1';
	my @argv = ('ployzctl', '--dir', "$ENV{LAB}/$through", @words);
	my $self;
	if ($options->{terminal}) {
		# script(1) takes only a shell command, so the words reach it as variables.
		local @ENV{ qw(SHELL TERM), map { "WORD$_" } keys @argv } = (qw(/bin/sh dumb), @argv);
		my $line = join ' ', 'exec', map { "\"\$WORD$_\"" } keys @argv;
		$self = $class->spawn({ keys => 1 }, 'script', '-qefc', $line, '/dev/null');
	} else {
		$self = $class->spawn($options, @argv);
	}
	$self->{text} = "$through\$ ployzctl @words";
	return $self;
}

# Runs a command that changes nothing, to its end.
sub query {
	my ($class, @words) = @_;
	return $class->ployzctl({}, @words)->await;
}

sub output {
	my ($self) = @_;
	return read_file($self->{file}) =~ s/\e\[[0-9;?]*[A-Za-z]|\r//gr;
}

sub has_ended {
	my ($self) = @_;
	return 1 if defined $self->{code};
	return 0 if waitpid($self->{pid}, WNOHANG) != $self->{pid};
	$self->{code} = $? & 127 ? 128 + ($? & 127) : $? >> 8;
	delete $running{ $self->{pid} };
	return 1;
}

# Whether the command prints this and still runs.
sub reaches {
	my ($self, $pattern) = @_;
	happens $LIMIT_S, sub { $self->has_ended || $self->output =~ $pattern }, 0.05 or $self->hangs;
	return !$self->has_ended;
}

sub type {
	my ($self, $text) = @_;
	syswrite $self->{keys}, $text;
}

sub await {
	my ($self) = @_;
	happens $LIMIT_S, sub { $self->has_ended }, 0.03 or $self->hangs;
	return $self;
}

# Answers each question with yes, until the command has ended.
sub agree {
	my ($self) = @_;
	for (my $number = 1; $self->reaches(qr{\A(?>.*?\[y/N\]){$number}}s); $number++) {
		$self->type("y\n");
	}
	return $self;
}

sub is_done { return $_[0]{code} == 0 || $_[0]{code} == 7 }

# Adds a command that has ended to the history, and to the totals of the operations.
sub count {
	my ($self) = @_;
	tally 'op';
	tally 'refused' if !$self->is_done;
	return $self->show;
}

sub hangs {
	my ($self) = @_;
	note "still runs: $self->{text}", $self->output;
	violation 'command-hangs', "`$self->{text}` has not ended after $LIMIT_S s";
}

sub show {
	my ($self) = @_;
	note "exit code $self->{code}: $self->{text}", $self->output;
	return $self;
}

sub end {
	my ($self) = @_;
	kill KILL => $self->{pid} if !$self->has_ended;
	return $self->await;
}

sub end_all {
	$_->end for values %{ {%running} };
}

# The commands that the output names, each as a list of words.
sub next_steps {
	my ($self) = @_;
	return map { [ split ' ' ] } $self->output =~ /`ployzctl\s+([^`]+)`/g;
}

1;
