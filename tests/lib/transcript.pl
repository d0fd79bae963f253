#!/usr/bin/perl
# Runs the commands of a transcript and compares their requests, output and exit codes with it; prints TAP. While a
# command runs, this program answers in place of the daemons and the container engine.
#
#   transcript.pl FILE DIRECTORY [BUS-PORT]      with UPDATE=1, the results are written back to FILE for review
#
# Commands run in DIRECTORY, with the functions of tests/lib/transcript-commands.sh. They find the previous command's
# requests in calls.before, and the most recent request in request.json. Lines of a transcript:
#
#   # TEXT                      a comment, which also names the following tests
#   ## TEXT                     the same, and all answers are forgotten
#   = NAME TEXT                 defines $NAME for the lines that start with =, + and <; these also expand $(COMMAND)
#   + SUBJECT VALUE             appends to ployz.v1.SUBJECT in the store
#   < SUBJECT VALUE             the answer to requests on ployz.v1.SUBJECT. Several answers before one command are
#   < SUBJECT CODE TEXT; HINT   used in order, and the last one is repeated. `none`: no answer. `down`: no subscriber.
#   < SUBJECT ERROR{FIELDS}     a refusal with further fields
#   << VALUE                    a progress event that follows the preceding answer; ID is the id in the request
#   <+ SUBJECT VALUE            appends to the store before the preceding answer is sent; likewise with ID
#   < METHOD PATH STATUS VALUE  the answer of the engine on DIRECTORY/engine.sock; the default is 404
#   ^C REGEX                    the next command gets SIGINT as soon as its results match
#   $ COMMAND                   followed by its results: `> request`, `| stdout`, `! stderr`, and `[exit code]` unless 0
#
# A VALUE is JSON in which simple words need no quotes. A line that starts with a tab continues the previous one.
# Requests for the status of a daemon are not listed.
# In results, `...` matches any text, and values that differ between runs are replaced: see mask().
#
# With POISON set to the arguments of tests/tool/poison.c, that program adds control characters to the answers, events
# and entries. The results are then not compared: a command passes if it prints the characters as text, and a comment
# names each field that it has printed.
use strict;
use warnings;
use Cwd qw(abs_path);
use IO::Select;
use IO::Socket::INET;
use IO::Socket::UNIX;
use IPC::Open2;
use JSON::PP;
use POSIX qw(WNOHANG strftime);
use Time::HiRes ();

my $TIMEOUT_S = 60;
# A changed answer can leave a command waiting. It gets SIGTERM after this time, and has printed its output by then.
my $POISONED_S = 1.5;
my $WORD = qr{[A-Za-z_][\w./-]*};
my ($file, $directory, $port) = @ARGV;
$file = abs_path($file);
my $commands = abs_path('tests/lib/transcript-commands.sh');
my $json = JSON::PP->new->canonical->allow_nonref;
chdir $directory or die "cannot enter $directory: $!\n";
$ENV{CALLS} = "$directory/calls";
$| = 1;

# $THEN is so long ago that its age is printed as "3 days" throughout the test.
my %macros = (THEN => strftime('"%Y-%m-%dT%H:%M:%S.000Z"', gmtime(time - 3 * 86400 - 3600)));
my (%answers, %redefined, %subscriptions, @ids, $last_answer);

sub slurp {
	open my $in, '<', $_[0] or return '';
	local $/;
	return <$in> // '';
}

sub spew {
	my ($mode, $path, $text) = @_;
	open my $out, $mode, $path or die "cannot write $path: $!\n";
	print $out $text;
}

sub expand {
	my ($text) = @_;
	$text =~ s{\$([A-Z]\w*)}{$macros{$1} // die "$file: \$$1 is not defined\n"}ge;
	$text =~ s{\$\((.*?)\)}{scalar(qx{. $commands; $1}) =~ s/\n\z//r}ge;
	return $text;
}

sub quote_words {
	return $_[0] =~ s{("(?:[^"\\]|\\.)*"|\b(?:true|false|null)\b)|(?<![\w.])($WORD)}{$1 // qq("$2")}ger;
}

sub unquote_words {
	return $_[0] =~ s{"((?:[^"\\]|\\.)*)"}{my $text = $1; $text =~ /^$WORD\z/ ? $text : qq("$text")}ger;
}

# --- control characters

my ($from_poison, $to_poison);
open2($from_poison, $to_poison, 'poison', split ' ', $ENV{POISON}) if $ENV{POISON};

# Returns the JSON text for a subject, with control characters if POISON is set.
sub poison {
	my ($subject, $text) = @_;
	my $valid_id = 'placeholder2';

	return $text unless $to_poison;
	print $to_poison "$subject ", $text =~ s/\bID\b/$valid_id/gr, "\n";
	return (<$from_poison> // die "poison has exited\n") =~ s/\n\z//r =~ s/$valid_id/ID/gr;
}

# Returns the faults in the output of a command. Some commands print a file, whose line ends are its own.
sub faults {
	my ($command, $output) = @_;
	my $prints_file = $command =~ /\bployzctl (?:cert ca|backup show)\b/;
	my @faults;

	return () if $command =~ /\bployzctl logs .*--raw\b/;
	for my $line (split /\n/, $output) {
		my $shown = $line =~ s/([^ -~])/sprintf '<%02x>', ord $1/ger;
		push @faults, "a control character: $shown" if $line =~ /[\x00-\x08\x0b-\x1f\x7f]|\xc2[\x80-\x9f]|\xe2\x80[\xa8-\xae]/;
		push @faults, "a forged line: $shown" if $line =~ /^\s*FORGED/ && !($prints_file && $line =~ /^FORGED:\w+\.(?:pem|configuration):/);
		push @faults, "invalid JSON: $shown" if $line =~ /^\{".*\}\z/ && !eval { decode_json($line) };
	}
	return @faults;
}

# --- the bus

my $bus = $port && (IO::Socket::INET->new("127.0.0.1:$port") or die "cannot connect to the bus: $!\n");
$bus->setsockopt(Socket::IPPROTO_TCP, Socket::TCP_NODELAY, 1) if $bus;
my ($received, $replies, $sid) = ('', 0, 0);

sub publish {
	my ($subject, $data, $reply) = @_;
	syswrite $bus, join(' ', 'PUB', $subject, $reply // (), length $data) . "\r\n$data\r\n";
}

sub next_answer {
	my $queue = $answers{ $_[0] } or return;
	return @$queue > 1 ? shift @$queue : $queue->[0];
}

# Omits the defaults of a manifest, which are not ployzctl's concern, and rounds what depends on the clock.
sub describe_request {
	my $request = length $_[0] ? $json->decode($_[0]) : {};
	for my $service (values %{ ($request->{manifest} // {})->{services} // {} }) {
		delete @$service{ grep { !/^(?:image|env)$/ } keys %$service };
	}
	$request->{since_ms} -= $request->{since_ms} % 60000 if ($request->{since_ms} // 0) > 0;
	return unquote_words($json->encode($request));
}

sub on_request {
	my ($pattern, $subject, $reply, $data) = @_;
	my ($id) = $data =~ /"(?:deploy|stream|upload)":"([a-z][a-z2-7]{11})"/;
	my ($answer, @events) = @{ next_answer($pattern) };

	push @ids, $id if $id;
	($id) = $data =~ /"deploy":"([^"]*)"/ unless $id;
	spew('>', 'request.json', $data);
	spew('>>', 'calls', ($subject =~ s/^ployz\.v1\.//r) . ' ' . describe_request($data) . "\n")
		unless $subject =~ /\.status$/;
	store($_->[0], $id ? $_->[1] =~ s/\bID\b/$id/gr : $_->[1]) for grep { ref } @events;
	@events = grep { !ref } @events;
	s/\bID\b/$id/g for $id ? ($answer, @events) : ();
	publish($reply, $answer) if $answer ne 'none';
	publish("ployz.v1.progress.m1.$id", $_) for @events;
}

sub read_bus {
	sysread $bus, $received, 65536, length $received or die "the bus has closed the connection\n";
	while ($received =~ /^(.*)\r\n/) {
		my ($start, $verb, @fields) = ($+[0], split ' ', $1);
		my $size = $verb =~ /MSG$/ ? $fields[-1] + 2 : 0;
		last if length $received < $start + $size;
		my $data = substr(substr($received, 0, $start + $size, ''), $start) =~ s/\r\n\z//r;
		$data = substr $data, $fields[-2] if $verb eq 'HMSG';
		if ($verb eq 'PING') {
			syswrite $bus, "PONG\r\n";
		} elsif ($verb eq 'PONG' || ($size && $fields[1] eq 'stored')) {
			die "$file: cannot append: $data\n" if $size && $data !~ /"seq":\s*[1-9]/;
			$replies++;
		} elsif ($size) {
			# A request may have been on its way when its answer was forgotten.
			my $pattern = { reverse %subscriptions }->{ $fields[1] } // next;
			on_request($pattern, @fields[0, 2], $data);
		}
	}
}

sub await_reply {
	until ($replies) {
		IO::Select->new($bus)->can_read($TIMEOUT_S) or die "the bus does not answer\n";
		read_bus();
	}
	$replies--;
}

sub store {
	publish("_R_.ployz.v1.$_[0]", $_[1], '_INBOX.stored');
	await_reply();
}

# Returns when the server has processed everything sent so far, and its earlier messages are handled.
sub flush_bus {
	return unless $bus;
	syswrite $bus, "PING\r\n";
	await_reply();
}

sub forget {
	my ($pattern) = @_;
	syswrite $bus, "UNSUB $subscriptions{$pattern}\r\n" if $subscriptions{$pattern};
	delete $_->{$pattern} for \%answers, \%subscriptions;
}

sub add_answer {
	my ($key, $answer) = @_;
	$answers{$key} = [] unless $redefined{$key}++;
	push @{ $answers{$key} }, $last_answer = [$answer];
}

sub add_daemon_answer {
	my ($pattern, $text) = @_;
	return forget($pattern) if $text eq 'down';
	if ($text =~ /^([A-Z_]+) (.*?)(?:; (.*))?$/) {
		my ($code, $reason) = ($1, $json->encode({ message => $2, $3 ? (hint => $3) : () }));
		$text = $json->encode({ error => { code => $code, %{ $json->decode(poison('error', $reason)) } } });
	} elsif ($text =~ /^ERROR(\{.*)$/) {
		$text = '{"error":' . quote_words($1) . '}';
	} elsif ($text ne 'none') {
		$text = poison($pattern, quote_words($text));
		$text = qq({"ok":$text}) unless $pattern =~ /^\$/;
	}
	add_answer($pattern, $text);
	return if $subscriptions{$pattern};
	$subscriptions{$pattern} = ++$sid;
	syswrite $bus, 'SUB ' . ($pattern =~ /^\$/ ? '' : 'ployz.v1.') . "$pattern $sid\r\n";
}

# --- the container engine

unlink 'engine.sock';
my $engine = IO::Socket::UNIX->new(Local => 'engine.sock', Listen => 16) or die "cannot listen: $!\n";

sub serve_engine {
	my $client = $engine->accept or return;
	my ($method, $target) = split ' ', <$client> // return;
	while (<$client>) { last if /^\r$/ }
	$target =~ s/%(..)/chr hex $1/ge;
	$target =~ s{^/v1\.\d+}{};
	spew('>>', 'calls', "$method $target\n");
	my ($status, $body) = split ' ', (next_answer("$method " . $target =~ s/\?.*//r) // ['404 {}'])->[0], 2;
	printf $client "HTTP/1.1 $status -\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", length $body, $body;
}

# --- commands

sub mask {
	local $_ = shift;
	for my $id (@ids) { s/$id/ID/g }
	s/\Q$directory\E/\$PWD/g;
	s/\d{4}-\d\d-\d\dT[\d:.]+Z/TIME/g;
	s{"?[A-Za-z0-9+/]{43,}=*"?}{KEY}g;
	s/^[!|] \[\d+ s\] waiting for .*\n//mg;
	s/^! +\d+\.\d s  /! ELAPSED  /mg;
	s/(ready in|iB in) (?:\d+ ms|[\d.]+ s)/$1 ELAPSED/g;
	s/^(\|   \S+ +\w+d  .*?) +\d+ ms$/$1/mg;
	s/"took_ms":\d+/"took_ms":ELAPSED/g;
	s/ +$//mg;
	return $_;
}

# A request that is repeated, as by polling, is listed once.
sub results {
	my $previous = '';
	my @calls = grep { my $new = $_ ne $previous; $previous = $_; $new } split /\n/, slurp('calls');
	my @lines = ((map { "> $_" } @calls), (map { "| $_" } split /\n/, slurp('stdout')), map { "! $_" } split /\n/, slurp('stderr'));
	return mask(join '', map { "$_\n" } @lines);
}

sub run {
	my ($command, $interrupt) = @_;
	my $select = IO::Select->new($engine, $bus || ());
	my $deadline = time + $TIMEOUT_S;
	# `metrics` prints nothing before its end, and ends by itself.
	my $stop = $ENV{POISON} && $command !~ / metrics >/ && Time::HiRes::time() + $POISONED_S;

	flush_bus();
	rename 'calls', 'calls.before';
	unlink qw(stdout stderr);

	# The child holds one end of a pipe, so its exit wakes the select.
	pipe my $exited, my $running or die "cannot create a pipe: $!\n";
	my $pid = fork() // die "cannot fork: $!\n";
	if (!$pid) {
		$SIG{INT} = 'DEFAULT';
		setpgrp if $stop;
		POSIX::dup2(fileno $running, 30);
		open STDIN, '<', '/dev/null';
		open STDOUT, '>', 'stdout';
		open STDERR, '>', 'stderr';
		exec 'sh', '-c', ". $commands; " . ($interrupt ? 'exec ' : '') . $command or POSIX::_exit(127);
	}
	close $running;
	$select->add($exited);
	until (waitpid $pid, WNOHANG) {
		for my $ready ($select->can_read(0.02)) {
			Time::HiRes::sleep(0.002) if $ready == $exited;
			serve_engine() if $ready == $engine;
			read_bus() if $bus && $ready == $bus;
		}
		if ($interrupt && results() =~ /$interrupt/) {
			kill 'INT', $pid;
			undef $interrupt;
		}
		if ($stop && Time::HiRes::time() > $stop) {
			kill 'TERM', -$pid;
			$stop += $POISONED_S;
		}
		kill 'KILL', $pid if time > $deadline;
	}
	my $code = $? & 127 ? 128 + ($? & 127) : $? >> 8;
	flush_bus();
	%redefined = ();
	return results() . ($code ? "[$code]\n" : '');
}

sub line_matches {
	my ($got, $expected) = @_;
	my $pattern = join '.*', map { quotemeta } split /\.\.\./, $expected, -1;
	return $got =~ /^$pattern\z/;
}

my ($count, $failed, $title, $interrupt, $updated) = (0, 0, '', undef, '');

# Runs one command. Returns its results, in which lines that match keep their wildcards.
sub check {
	my ($command, @expected) = @_;
	my @got = split /\n/, run($command, $interrupt);

	undef $interrupt;
	$got[$_] = $expected[$_] for grep { $_ < @expected && line_matches($got[$_], $expected[$_]) } 0 .. $#got;
	my $same = join("\n", @got) eq join("\n", @expected);
	printf "%sok %d - %s: %s\n", $same ? '' : 'not ', ++$count, $title, $command =~ tr/#//dr;
	print map { "#   $_\n" } 'got:', @got, 'expected:', @expected unless $same;
	$failed++ unless $same;
	return join '', map { "$_\n" } @got;
}

# Whether the command discards its output, or fails before it sends a request.
sub prints_no_answer {
	my ($command, @expected) = @_;

	return 1 if $command =~ /^(?:reply_with|exit_codes) |\bscript -/;
	return $command =~ /^ployzctl [^;&>]*\z/ && "@expected" =~ /^!.*\[\d+\]\z/;
}

sub check_poisoned {
	my ($command, @expected) = @_;

	if (prints_no_answer($command, @expected)) {
		undef $interrupt;
		return;
	}
	run($command, $interrupt);
	undef $interrupt;
	my $output = slurp('stdout') . "\n" . slurp('stderr');
	my @faults = faults($command, $output);
	my %fields = map { $_ => 1 } $output =~ /FORGED:([\w.]+):/g;
	printf "%sok %d - %s: %s\n", @faults ? 'not ' : '', ++$count, $title, $command =~ tr/#//dr;
	print map { "#   $_\n" } @faults;
	print map { "# printed $_\n" } sort keys %fields;
	$failed++ if @faults;
}

sub directive {
	local $_ = shift;
	if (/^(#+) ?(.*)/) {
		$title = $2;
		forget($_) for $1 eq '##' ? keys %answers : ();
	} elsif (/^= (\w+) (.*)/) {
		$macros{"$1"} = expand("$2");
	} elsif (/^\+ (\S+) (.*)/) {
		store("$1", poison("$1", quote_words(expand("$2"))));
	} elsif (/^<\+ (\S+) (.*)/) {
		push @$last_answer, ["$1", poison("$1", quote_words(expand("$2")))];
	} elsif (/^< ([A-Z]+ \S+) (.*)/) {
		add_answer("$1", quote_words(expand("$2")));
	} elsif (/^< (\S+) (.*)/) {
		add_daemon_answer("$1", expand("$2"));
	} elsif (/^<< (.*)/) {
		push @$last_answer, poison('progress.m1.id', quote_words(expand("$1")));
	} elsif (/^\^C (.*)/) {
		$interrupt = $1;
	} elsif (/\S/) {
		die "$file: cannot parse: $_\n";
	}
}

syswrite $bus, qq(CONNECT {"verbose":false,"headers":true}\r\nSUB _INBOX.stored stored\r\n) if $bus;
my @lines = slurp($file) =~ /^(.*\n(?:\t.*\n)*)/mg;
while (defined(my $line = shift @lines)) {
	my @expected;

	$updated .= $line;
	$line =~ s/\n\t*/ /g;
	$line =~ s/ $//;
	if ($line =~ /^\$ (.*)/) {
		my $command = $1;
		push @expected, shift(@lines) =~ s/\n//r while @lines && $lines[0] =~ /^[>|!\[]/;
		if ($ENV{POISON}) {
			check_poisoned($command, @expected);
		} else {
			$updated .= check($command, @expected);
		}
	} else {
		directive($line);
	}
}
spew('>', $file, $updated) if $ENV{UPDATE} && !$ENV{POISON};
print "1..$count\n";
exit($failed ? 1 : 0);
