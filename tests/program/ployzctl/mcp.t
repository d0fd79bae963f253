#!/usr/bin/perl
# test: gate, 5 s
# `ployzctl mcp` without a cluster: the revisions of the protocol, bad input, and the limits of the skill.
use strict;
use warnings;
use Cwd 'abs_path';
use File::Temp 'tempdir';
use IO::Socket::INET;
use IPC::Open2;
use JSON::PP;
use POSIX 'mkfifo';
use Test::More;

my $ployzctl = abs_path(($ENV{BUILD} // 'build') . '/bin/ployzctl');
my $work = tempdir(CLEANUP => 1);
my $json = JSON::PP->new->utf8->canonical;
my $META = 'io.modelcontextprotocol/';
my %STATELESS = (_meta => { "${META}protocolVersion" => '2026-07-28', "${META}clientCapabilities" => {} });
my @HANDSHAKE = qw(2025-11-25 2025-06-18 2025-03-26 2024-11-05);
my ($from, $to, $pid);
@ENV{qw(HOME PLOYZ_CONTEXT COLUMNS)} = ($work, "$work/no-context", 40);
alarm 120;

sub write_file {
	open my $out, '>', $_[0] or die "cannot write $_[0]: $!\n";
	print $out $_[1];
}

sub read_file {
	open my $in, '<', $_[0] or return '';
	local $/;
	return <$in> // '';
}

sub start { $pid = open2($from, $to, $ployzctl, 'mcp', @_) }
sub send_line { print $to ref $_[0] ? $json->encode({ jsonrpc => '2.0', %{ $_[0] } }) : $_[0], "\n" }
sub receive { $json->decode(scalar <$from> // '{}') }
sub ask { send_line(@_); receive() }
sub call { return { id => $_[2] // 1, method => 'tools/call', params => { name => $_[0], arguments => $_[1], %STATELESS } } }
sub initialize { return { id => 1, method => 'initialize', params => { protocolVersion => $_[0] } } }
sub batch { $json->encode([ map { +{ jsonrpc => '2.0', %$_ } } @_ ]) }
sub text { $_[0]{result}{content}[0]{text} // '' }
sub tools { @{ ask({ id => 1, method => 'tools/list', params => \%STATELESS })->{result}{tools} } }

# Closes the input, and returns the exit status and the rest of the output.
sub finish {
	close $to;
	my $rest = join '', <$from>;
	waitpid $pid, 0;
	return "$?$rest";
}

sub children {
	return map { read_file($_) =~ /^(\d+) .*\) [^Z] $pid / } glob '/proc/[0-9]*/stat';
}

sub eventually {
	select undef, undef, undef, 0.01 until $_[0]->();
	return 1;
}

# --- the revisions

start();
is(ask({ id => 1, method => 'tools/list' })->{error}{code}, -32602, 'a request needs a version or the handshake');
my $result = ask({ id => 'a', method => 'server/discover', params => \%STATELESS })->{result};
is_deeply([ @$result{qw(resultType supportedVersions capabilities ttlMs cacheScope)}, $result->{_meta}{"${META}serverInfo"}{name} ],
	[ 'complete', [ '2026-07-28', @HANDSHAKE ], { tools => {} }, 0, 'private', 'ployz' ], 'server/discover');
my $error = ask({ id => 1, method => 'tools/list', params => { _meta => { "${META}protocolVersion" => '2099-01-01' } } })->{error};
is_deeply([ @$error{qw(code data)} ], [ -32022, { requested => '2099-01-01', supported => [ '2026-07-28', @HANDSHAKE ] } ],
	'an unknown version gets the known ones');
is(ask({ id => 1, method => 'tools/list', params => { _meta => { "${META}protocolVersion" => '2026-07-28' } } })->{error}{code},
	-32602, 'the capabilities of the client are required');
for my $revision (@HANDSHAKE) {
	is(ask(initialize($revision))->{result}{protocolVersion}, $revision, "a client of $revision gets its revision");
	like(text(ask({ id => 2, method => 'tools/call', params => { name => 'help' } })), qr/exit code 0 /, '  and can call a tool');
	is(ref ask(batch({ id => 3, method => 'ping' })), $revision eq '2025-03-26' ? 'ARRAY' : 'HASH', '  in a batch only if it has them');
}
is(ask(initialize('2024-01-01'))->{result}{protocolVersion}, '2025-11-25', 'any other client is offered the newest with a handshake');
send_line({ method => 'notifications/initialized' });
is_deeply([ keys %{ ask({ id => 2, method => 'tools/list' })->{result} } ], ['tools'], 'its results lack the newer fields');

my @reading = qw(describe doctor ps logs events history trace risk help plan);
my @changing = qw(deploy rollback restart scale heal failover);
is_deeply([ map { $_->{name} } tools() ], \@reading, 'by default, the tools only read');
like(ask(call($_, {}))->{error}{message}, qr/without --allow-changes/, "$_ cannot be called") for @changing;
like(ask(call('plan', { file => 'a.yaml' }))->{error}{message}, qr/--directory/, 'no file is read without a directory');
write_file("$work/note", 'text');
like(text(ask(call('plan', { manifest => "{namespace: a, services: {b: {image: c, files: {/d: {from: $work/note}}}}}" }))),
	qr/exit code 2 .*outside the directory/s, 'nor one that a manifest names');
is(finish(), 0, 'the end of the input ends the server');

# --- bad input

mkdir "$work/project";
start('--allow-changes', '--directory', "$work/project");
my @tools = tools();
is_deeply([ map { $_->{name} } grep { $_->{annotations}{readOnlyHint} } @tools ], \@reading, 'the annotations are true');
is_deeply([ map { $_->{name} } grep { grep { $_ eq 'why' } @{ $_->{inputSchema}{required} } } @tools ], \@changing,
	'each change needs a reason');
for (
	[ '{', -32700 ], [ "\xff\xfe", -32700 ], [ "{\"a\0\":1}", -32700 ], [ '[' x 100000, -32700 ], [ '{"id":1,"id":2}', -32700 ],
	[ '{"jsonrpc":"2.0","id":1,"method":"a\u0000"}', -32700 ], [ '{} {}', -32700 ],
	[ '1', -32600 ], [ '[]', -32600 ], [ '[{"jsonrpc":"2.0","id":1,"method":"ping"}]', -32600 ], [ '{"id":1,"method":"ping"}', -32600 ],
	[ { id => undef, method => 'ping' }, -32600 ], [ { id => 1.5, method => 'ping' }, -32600 ], [ { id => 1, method => 2 }, -32600 ],
	[ { id => 1, method => 'ping', params => [] }, -32600 ], [ 'x' x (4 * 2**20 + 1), -32600 ], [ 'x' x (9 * 2**20), -32600 ],
	[ { id => 1, method => "\x{e4}" x 41 . "\e[2J", params => \%STATELESS }, -32601 ],
	[ call('exec', {}), -32602 ], [ call(undef, {}), -32602 ], [ call('ps', []), -32602 ], [ call('ps', { json => 1 }), -32602 ],
	[ call('ps', { namespace => 1 }), -32602 ], [ call('ps', { namespace => 'a' x 1025 }), -32602 ],
	[ call('logs', { tail => -1 }), -32602 ], [ call('logs', { tail => '5' }), -32602 ], [ call('logs', { previous => 'yes' }), -32602 ],
	[ call('help', { verb => 'run shop/web' }), -32602 ], [ call('help', { verb => 'dev boot' }), -32602 ],
	[ call('plan', { file => 'a.yaml', manifest => 'b' }), -32602 ], [ call('deploy', { why => 'a' }), -32602 ],
	[ call('heal', { why => '' }), -32602 ], [ call('heal', { why => ' ' }), -32602 ],
) {
	my $name = substr(ref $_->[0] ? $json->encode($_->[0]) =~ s/"_meta".*?28"\},?//r : $_->[0], 0, 90) =~ s/[^ -~]/?/gr;
	is(ask($_->[0])->{error}{code}, $_->[1], "error $_->[1] for $name");
}
for my $tool (@tools) {
	my %properties = %{ $tool->{inputSchema}{properties} };
	my %valid = map { $_ => $properties{$_}{type} eq 'string' ? 'a' : 1 } @{ $tool->{inputSchema}{required} };
	like(ask(call($tool->{name}, { %valid, $_ => '--yes' }))->{error}{message}, qr/`$_` begins with '-'/, "$tool->{name}: $_ is no option")
		for grep { $properties{$_}{type} eq 'string' && $_ ne 'manifest' } sort keys %properties;
}
send_line($_) for '', { method => 'tools/call', params => call('help', {})->{params} }, { id => 1, result => {} },
	{ method => 'notifications/cancelled' }, { method => 'notifications/cancelled', params => { requestId => 7 } };
my $ping = '{"jsonrpc":"2.0","id":"last","method":"ping"}';
is_deeply(ask($ping . ' ' x (4 * 2**20 - length $ping)), { jsonrpc => '2.0', id => 'last', result => {} },
	'notifications get no answer, and a message of 4 MB is served');

# --- results

like(text(ask(call('help', { verb => 'ns rm', keys => undef }))), qr/\Aployzctl help: exit code 0 \(done\)\nUsage: ployzctl ns rm /,
	'a result has the exit code and the output');
$result = ask(call('restart', { target => 'a; b $(c) {why}', why => 'd' }));
ok($result->{result}{isError}, 'a failure of the verb is an error of the tool');
like(text($result), qr/exit code 2 .*'a; b \$\(c\) \{why\}'/s, 'an argument stays one word');
my $text = text(ask(call('plan', { manifest => "namespace: a\nservices:\n" . join '', map { "  s$_: {image: b, " . "\x{e4}" x 150 . ": 1}\n" } 1 .. 90 })));
utf8::encode($text);
ok(length $text <= 16384 && length $text > 14000, 'a long result is cut to 16 KB');
like($text, qr/stdin:3:.*^\[\d+ bytes are cut here.*stdin:92:.*; correct the errors above/ms, 'and keeps its beginning and its next step');

# --- a call that hangs, because it reads a FIFO

mkfifo("$work/project/slow.yaml", 0600) or die "cannot make a FIFO: $!\n";
send_line(call('plan', { file => 'slow.yaml' }, 'slow'));
is(ask({ id => 'ping', method => 'ping' })->{id}, 'ping', 'a ping is answered while a tool runs');
is(ask(call('help', {}, 'help'))->{id}, 'help', 'and so is another call');
my @children = children();
is(join(' ', sort map { /^(\w+)=/ } split /\0/, read_file("/proc/$children[0]/environ")) =~ s/ (PLOYZ_DIR|SSH_AUTH_SOCK)//gr,
	'COMPOSE_ENV_FILES COMPOSE_FILE HOME NO_COLOR PATH PLOYZ_CONTEXT PLOYZ_STATUS_LINE', 'the verb gets few variables');
send_line({ method => 'notifications/cancelled', params => { requestId => 'slow' } });
ok(eventually(sub { !children() }), 'a cancellation ends the verb');
is(finish(), 0, 'and gets no answer');

start('--directory', "$work/project", '--timeout', '100ms');
send_line(call('plan', { file => 'slow.yaml' }));
like(finish(), qr/^0\{.*stopped, because it has not finished in time.*"isError":true/, 'a call is answered in time, also after the end of the input');

start('--directory', "$work/project");
send_line(call('plan', { file => 'slow.yaml' }, $_)) for 1 .. 32;
like(text(ask(call('help', {}, 33))), qr/32 calls are running/, 'the number of calls is limited');
@children = children();
close $from;
waitpid $pid, 0;
is($?, 0, 'a closed output ends the server');
ok(@children == 32 && eventually(sub { !grep { read_file("/proc/$_/stat") =~ /\) [^Z] / } @children }), 'and the verbs that only read');

# --- batches

sub outcomes { join ' ', sort map { ($_->{id} // 'none') . ':' . ($_->{error}{code} // 'ok') } @{ $_[0] } }

start('--directory', "$work/project");
ask(initialize('2025-03-26'));
my $cancel = { method => 'notifications/cancelled', params => { requestId => 'slow' } };
my $slow = call('plan', { file => 'slow.yaml' }, 'slow');
is(outcomes(ask(batch(initialize('2025-11-25'), call('help', {}, 2), call('help', {}, 3), $cancel, {}))),
	'1:-32600 2:ok 3:ok none:-32600', 'a batch gets one answer, with a response for each request');
is(outcomes(ask(batch($slow, $cancel, call('help', {}, 4)))), '4:ok', 'it may cancel its own call');
send_line(batch($slow, { id => 5, method => 'ping' }));
is(ask({ id => 6, method => 'ping' })->{id}, 6, 'it waits for its calls, and other requests do not');
is(outcomes(ask($cancel)), '5:ok', 'a cancellation ends that wait');
is(ask(batch(($cancel) x $_))->{error}{code}, -32600, "a batch of $_ messages is refused") for 0, 101;
send_line(batch($cancel));
is(finish(), 0, 'a batch of notifications gets no answer');

# --- the context and the program

{
	delete local $ENV{PLOYZ_CONTEXT};
	mkdir $_ for "$work/.config", "$work/.config/ployz";
	# These sockets do not listen, so the error names the port of the context.
	my %bus = map { $_ => IO::Socket::INET->new(LocalAddr => '127.0.0.1', Proto => 'tcp') } qw(narrow wide);
	my $port = $bus{narrow}->sockport;
	write_file("$work/.config/ployz/$_.conf", 'bus = nats://127.0.0.1:' . $bus{$_}->sockport . "\n") for keys %bus;
	write_file("$work/.config/ployz/current", "context = narrow\n");
	start();
	tools();
	write_file("$work/.config/ployz/current", "context = wide\n");
	like(text(ask(call('ps', {}))), qr/127.0.0.1:$port\b/, 'a later `context use` does not change the context of the server');
	finish();
}

my ($loader) = `readelf --program-headers $ployzctl` =~ /interpreter: (.*)\]/;
mkdir "$work/lib";
system('cp', $loader, "$work/lib/ld-linux.so") == 0 or die "cannot copy $loader\n";
write_file("$work/ployzctl", "#!/bin/sh\nexec $work/lib/ld-linux.so $ployzctl \"\$@\"\n");
chmod 0755, $ployzctl = "$work/ployzctl";
start();
like(text(ask(call('help', {}))), qr/exit code 0 /, "tools run from the client's archive, which has its own loader");
finish();

# --- the skill

my $skill = read_file('ployzctl/meta/mcp/SKILL.md');
like($skill, qr/\A---\nname: ployz\ndescription: .{50,1024}\n---\n/, 'the skill has its front matter');
cmp_ok(scalar(() = $skill =~ /\S+/g), '<=', 1200, 'and at most 1,200 words');
is_deeply([ $skill =~ /^\| `(\w+)` \|/mg ], [ @reading, @changing ], 'it lists the tools');
is_deeply([ $skill =~ /^\| (\d+) \|/mg ], [ grep { $_ < 70 } read_file('lib/base/failure.h') =~ /X\(EXIT_\w+, (\d+),/g ], 'and the exit codes');
done_testing();
