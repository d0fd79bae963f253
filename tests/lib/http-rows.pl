# Sends requests to a gateway, and checks each response against an RFC. Every row is one test; its result is a line
# `pass NAME` or `fail NAME: WHY`.
#
#   http-rows.pl ADDRESS:PORT
#
# Hosts: one.test has one route, at /. two.test has / and the stripped prefixes /api and /deep/er. limited.test has only
# /public, and *.wild.test only /. Every service answers with its name and the request that it got.
use strict;
use warnings;
use IO::Socket::INET;
use IO::Select;

my $target = shift or die "usage: http-rows.pl ADDRESS:PORT\n";
my $PATIENCE_S = 20;
my $LIMIT = 65536;    # of a request's head

# HAProxy rejects unparsable requests with a built-in page that cannot be configured (2.6 and 3.0). Some requests are
# rejected by the parser in 3.0, and by one of our rules in 2.6.
use constant PARSER => '400 by the parser';

# A row has the RFC and its section, a description, the request, the status, and a pattern that the response must match
# (or, after `!`, must not match). A request is either {method, host, path, headers}, which is sent over HTTP/1.1 and
# HTTP/2, or the text of an HTTP/1 request.
my $long = 'x' x 1000;
my @rows = (
	# --- hosts
	['9110 7.2', 'a host with a port', { host => 'one.test:8080' }, 200, qr/^one$/m],
	['9110 4.2.3', 'a host in capitals', { host => 'ONE.Test' }, 200, qr/^one$/m],
	['9110 7.2', 'a host with the dot of the root', { host => 'one.test.' }, 200, qr/^one$/m],
	['9110 7.4', 'an unknown host', { host => 'none.test' }, 404, qr/none\.test/],
	['9112 3.2', 'a host that contains a path', { host => 'limited.test/public', path => '/echo' }, PARSER],
	['9110 5.5', 'a host with a zero byte', "GET / HTTP/1.1\r\nHost: one.test/\0.none.test\r\n\r\n", PARSER],
	['9112 3.2', 'two hosts in one line', { host => 'nope, one.test' }, PARSER],
	['9112 3.2', 'two hosts in one line without a blank', { host => 'nope,one.test' }, PARSER],
	['9112 3.2', 'two Host lines that differ', "GET / HTTP/1.1\r\nHost: none.test\r\nHost: one.test\r\n\r\n", PARSER],
	['9112 3.2', 'two equal Host lines, of which the service gets one', "GET / HTTP/1.1\r\nHost: one.test\r\nHost: one.test\r\n\r\n", 200,
		qr/^one$/m, '!', qr/^host:.*^host:/msi],
	['9112 3.2', 'no Host', "GET / HTTP/1.1\r\n\r\n", 400],
	['9112 3.2', 'no Host in HTTP/1.0', "GET / HTTP/1.0\r\n\r\n", 400],
	['9112 3.2', 'an empty Host', "GET / HTTP/1.1\r\nHost:\r\n\r\n", 400],
	['3986 3.2.2', 'a host with a user', { host => 'me@one.test' }, PARSER],
	['3986 3.2.3', 'a port that is no number', { host => 'one.test:http' }, 400],
	['3986 3.2.2', 'an IPv6 address', { host => '[::1]:80' }, 404],
	['9112 3.2.2', 'a URI with a scheme and its host', "GET http://one.test/x HTTP/1.1\r\nHost: one.test\r\n\r\n", 200, qr/^one$/m],
	['9112 3.2.2', 'a URI with another host than Host', "GET http://two.test/x HTTP/1.1\r\nHost: one.test\r\n\r\n", PARSER],
	['1034 4.3.3', 'a label below a wildcard', { host => 'a.wild.test' }, 200, qr/^wild$/m],
	['1034 4.3.3', 'the name above the wildcard', { host => 'wild.test' }, 404],
	['1034 3.1', 'an empty label below a wildcard', { host => '.wild.test' }, 400],
	['1034 4.3.3', 'two labels below a wildcard', { host => 'a.b.wild.test' }, 404],

	# --- paths
	['3986 3.3', 'a path below a route', { host => 'limited.test', path => '/public/x?a=/..' }, 200, qr{^GET /public/x\?a=/\.\. }m],
	['3986 3.3', 'a path that only begins alike', { host => 'limited.test', path => '/publicity' }, 404],
	['3986 5.2.4', 'dot segments that lead out of a route', { host => 'limited.test', path => '/public/../secret' }, 404],
	['3986 6.2.2.2', 'the same, encoded', { host => 'limited.test', path => '/public/%2e%2E/secret' }, 404],
	['3986 5.2.4', 'dot segments that lead into a route', { host => 'limited.test', path => '/secret/../public/x' }, 200,
		qr{^GET /public/x }m],
	['3986 6.2.2.2', 'letters that are encoded without need', { host => 'limited.test', path => '/%70ublic/x' }, 200, qr{^GET /public/x }m],
	['3986 2.2', 'an encoded slash is no slash', { host => 'limited.test', path => '/public%2fx' }, 404],
	['3986 6.2.2.1', 'small letters in an encoding', { host => 'limited.test', path => '/public/%2f' }, 200, qr{^GET /public/%2F }m],
	['3986 2.1', 'an encoding that is none', { host => 'limited.test', path => '/public/%zz' }, 400],
	['3986 6.2.3', 'repeated slashes', { host => 'limited.test', path => '//public//x' }, 200, qr{^GET /public/x }m],
	['9110 7.6', 'a host with one route gets every path as it was sent', { host => 'one.test', path => '/a//b/../%7e' }, 200,
		qr{^GET /a//b/\.\./%7e }m],
	['3986 3.3', 'a stripped path', { host => 'two.test', path => '/api/v1/?q' }, 200, qr{^api\nGET /v1/\?q }m,
		qr{^x-forwarded-prefix: /api$}m],
	['3986 3.3', 'a stripped path without a rest', { host => 'two.test', path => '/api' }, 200, qr{^api\nGET / }m],
	['3986 3.3', 'two stripped segments', { host => 'two.test', path => '/deep/er/x' }, 200, qr{^api\nGET /x }m,
		qr{^x-forwarded-prefix: /deep/er$}m],
	['3986 6.2.3', 'a stripped path with repeated slashes', { host => 'two.test', path => '/api//evil.test/' }, 200,
		qr{^api\nGET /evil\.test/ }m],
	['3986 5.2.4', 'a path that leads to another route', { host => 'two.test', path => '/api/../x' }, 200, qr{^two\nGET /x }m],
	['3986 3.5', 'a fragment', "GET /x#y HTTP/1.1\r\nHost: one.test\r\n\r\n", PARSER],

	# --- client address and forwarding headers
	['7239 5.2', 'the address of the client', { host => 'one.test' }, 200, qr/^x-forwarded-for: 127\.0\.0\.1$/m,
		qr/^x-forwarded-proto: http$/m, qr/^x-forwarded-host: one\.test$/m, '!', qr/^x-forwarded-prefix/m],
	(map { ['7239 8.1', "$_ of the client is dropped", { host => 'one.test', headers => ["$_: 6.6.6.6"] }, 200, qr/^one$/m, '!', qr/6\.6\.6\.6/] }
		qw(X-Forwarded-For X-Forwarded-Proto X-Forwarded-Host X-Forwarded-Port X-Forwarded-Ssl X-Forwarded-Prefix
		X-Forwarded-Server X-Forwarded X-Original-Forwarded-For X-Real-IP X-Client-IP True-Client-IP CF-Connecting-IP Forwarded X-Original-URL Proxy X_Real_IP x-forwarded_for
		X-Real_IP True_Client_IP CF_Connecting-IP X_Original_URL)),
	['9110 5.1', 'another name with an underscore', { host => 'one.test', headers => ['api_key: k'] }, 200, qr/^api_key: k$/m],
	['9110 7.6.1', 'a Connection that would remove a header behind the gateway',
		"GET / HTTP/1.1\r\nHost: one.test\r\nConnection: close, X-Forwarded-For\r\n\r\n", 200,
		qr/^x-forwarded-for: 127\.0\.0\.1$/m, '!', qr/^connection:.*forwarded/m],
	['9110 7.8', 'an upgrade to another HTTP', "GET / HTTP/1.1\r\nHost: one.test\r\nConnection: Upgrade, HTTP2-Settings\r\n"
		. "Upgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n", 200, qr/^one$/m, '!', qr/^(?:upgrade|http2-settings|connection: *upgrade)/m],
	['6455 4.1', 'an upgrade to a WebSocket', "GET / HTTP/1.1\r\nHost: one.test\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n"
		. "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n", 200,
		qr/^connection: upgrade$/m, qr/^upgrade: websocket$/m],
	['9110 7.6.2', 'other headers', { host => 'one.test', headers => ['X-Custom: a, b', 'Cookie: c=d'] }, 200, qr/^x-custom: a, b$/m, qr/^cookie: c=d$/m],

	# --- framing and sizes
	['9110 9.3.6', 'CONNECT', "CONNECT one.test:80 HTTP/1.1\r\nHost: one.test:80\r\n\r\n", 400],
	['9112 6.1', 'a body with two lengths', "POST / HTTP/1.1\r\nHost: one.test\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab", PARSER],
	['9112 6.3', 'a length that is no number', "POST / HTTP/1.1\r\nHost: one.test\r\nContent-Length: +1\r\n\r\na", PARSER],
	['9112 6.3', 'chunks win over a length', "POST / HTTP/1.1\r\nHost: one.test\r\nContent-Length: 99\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 200,
		'!', qr/^content-length: *99/m],
	['9112 7.1', 'a chunk without a size', "POST / HTTP/1.1\r\nHost: one.test\r\nTransfer-Encoding: chunked\r\n\r\nz\r\n\r\n", PARSER],
	['9112 5.1', 'a blank before the colon', "GET / HTTP/1.1\r\nHost: one.test\r\nX : y\r\n\r\n", PARSER],
	['9112 5.2', 'a header that is continued on the next line', "GET / HTTP/1.1\r\nHost: one.test\r\nX: y\r\n z\r\n\r\n", 200, '!', qr/^ z/m],
	['9112 3', 'no HTTP', "hello\r\n\r\n", PARSER],
	['9112 2.2', 'an empty line before the request', "\r\nGET / HTTP/1.1\r\nHost: one.test\r\n\r\n", 200, qr/^one$/m],
	['6585 5', 'a long head', { host => 'one.test', headers => [map { "X-$_: $long" } 1 .. 60] }, 200, qr/^x-60: x+$/m],
	# Over HTTP/2, curl does not send headers that exceed the limit.
	['6585 5', 'a head that is too long', "GET / HTTP/1.1\r\nHost: one.test\r\n" . join('', map { "X-$_: $long\r\n" } 1 .. 70) . "\r\n", 431,
		qr/\b$LIMIT bytes/],
	['6585 5', 'a head that is far too long', "GET / HTTP/1.1\r\nHost: one.test\r\n" . join('', map { "X-$_: $long\r\n" } 1 .. 200) . "\r\n", PARSER],
	['9110 5.4', 'a long head of an answer', "GET / HTTP/1.1\r\nHost: one.test\r\nX-Answer: 60000\r\n\r\n", 200, qr/^x-long: x+$/mi],
	['9110 5.4', 'three hundred headers', { host => 'one.test', headers => [map { "X-$_: y" } 1 .. 300] }, 200, qr/^x-300: y$/m],
);

# Sends the text of an HTTP/1 request, and returns the response.
sub ask_1 {
	my ($text) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => $target, Timeout => $PATIENCE_S) or return "no connection: $!";
	my $answer = '';
	my $until = time + $PATIENCE_S;

	local $SIG{PIPE} = 'IGNORE';
	print $socket $text;
	$socket->flush;
	while (time < $until && IO::Select->new($socket)->can_read($until - time)) {
		last unless sysread $socket, $answer, 65536, length $answer;
		my ($head, $body) = split /\r\n\r\n/, $answer, 2;
		last if defined $body && $head =~ /^content-length: *(\d+)/mi && length $body >= $1;
	}
	return $answer;
}

sub ask_2 {
	my ($request) = @_;
	my @headers = map { ('-H', $_) } "Host: $request->{host}", @{ $request->{headers} // [] };

	open my $curl, '-|', 'curl', '-s', '-i', '--http2-prior-knowledge', '--path-as-is', '--max-time', $PATIENCE_S, @headers,
		"http://$target" . ($request->{path} // '/') or die "curl: $!\n";
	local $/;
	my $answer = scalar <$curl> // '';
	close $curl;
	# A malformed request resets its stream (RFC 9113 8.1.1).
	return $? >> 8 == 92 ? 'HTTP/2 400 by the parser' : $answer;
}

sub text_of {
	my ($request) = @_;
	return join "\r\n", "GET " . ($request->{path} // '/') . " HTTP/1.1", "Host: $request->{host}",
		@{ $request->{headers} // [] }, '', '';
}

# Returns how the response differs from the expected one, or nothing.
sub fault {
	my ($answer, $status, @patterns) = @_;
	my ($seen) = $answer =~ m{^HTTP/\S+ (\d+)};
	my $wanted = 1;

	return 'no answer' unless $answer;
	my ($code) = $status =~ /(\d+)/;
	return "status " . ($seen // 'missing') if ($seen // '') ne $code;
	return 'no plain text' if $status =~ /^4..$/ && $answer !~ m{^content-type: text/plain}mi;
	$answer =~ s/\r//g;
	for my $pattern (@patterns) {
		$wanted = 0, next if $pattern eq '!';
		return ($wanted ? 'missing ' : 'has ') . $pattern if ($answer =~ $pattern) != $wanted;
	}
	return;
}

sub report {
	my ($name, $answer, @expected) = @_;
	my $why = fault($answer, @expected);

	$answer =~ s/\s+/ /g;
	print $why ? "fail $name: $why: " . substr($answer, 0, 600) . "\n" : "pass $name\n";
}

$| = 1;
for my $row (@rows) {
	my ($rfc, $what, $request, @expected) = @$row;

	report("$what (RFC $rfc)", ask_1(ref $request ? text_of($request) : $request), @expected);
	report("$what, HTTP/2 (RFC $rfc)", ask_2($request), @expected) if ref $request;
}
