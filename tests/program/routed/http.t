#!/bin/sh
# test: gate, 12 s
# A real HAProxy with routed's configuration: which requests reach which service, and in which form. The rows are in
# tests/lib/http-rows.pl. HAPROXY=PROGRAM selects another version.
. tests/lib/fixture.sh
. tests/lib/tap.sh

for needed in haproxy curl perl; do
	command -v "$needed" >/dev/null || skip_all "there is no $needed"
done
mkdir -p "$work/run" "$work/state"
gateway=127.0.0.1:$(free_port)

# route HOST PATH SERVICE [MORE], backend SERVICE SLOT PORT: of the saved table.
route() {
	printf '{"key":"%s%s","kind":"http","namespace":"n","host":"%s","path":"%s","owner":"n/%s/http"%s}' \
		"$1" "$2" "$1" "$2" "$3" "${4-}"
}
backend() {
	printf '{"owner":"n/%s/http","kind":"http","slot":%s,"servers":[{"instance":"n-%s","machine":"m1",
		"address":"127.0.0.1","port":%s,"state":"ready"}]}' "$1" "$2" "$1" "$3"
}

# Answers with its name and the request; `X-Answer: N` asks for a header of N bytes. On /wait it does not answer and
# creates a file when the connection ends.
cat >"$work/service.pl" <<'END'
use IO::Select;
use IO::Socket::INET;
my ($name, $port, $left) = @ARGV;
my $l = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port", Listen => 99, ReuseAddr => 1) or die;
$SIG{PIPE} = 'IGNORE';
$SIG{CHLD} = 'IGNORE';
while (my $c = $l->accept) {
	my $head = '';
	while (my $line = <$c>) { last if $line =~ /^\r?$/; $head .= $line }
	if ($head =~ m{^GET /wait }) {
		next if fork;
		open my $file, '>', $left if IO::Select->new($c)->can_read(30);
		exit;
	}
	my $body = "$name\n$head";
	my $long = $head =~ /^x-answer: (\d+)/mi ? 'X-Long: ' . 'x' x $1 . "\r\n" : '';
	print $c "HTTP/1.1 200 OK\r\n${long}Content-Length: " . length($body) . "\r\nConnection: close\r\n\r\n$body";
	close $c;
}
END
slot=0
backends=
for name in one two api limited wild; do
	slot=$((slot + 1))
	port=$(free_port)
	start "$work/$name.log" perl "$work/service.pl" "$name" "$port" "$work/left"
	backends="$backends${backends:+,}$(backend "$name" $slot "$port")"
done
printf '{"routes":[%s,%s,%s,%s,%s,%s],"backends":[%s]}' "$(route one.test / one ',"alone":true')" "$(route two.test / two)" \
	"$(route two.test /api api ',"strip":true')" "$(route two.test /deep/er api ',"strip":true')" \
	"$(route limited.test /public limited)" "$(route '*.wild.test' / wild)" "$backends" >"$work/state/table.json"

# Forbids writable executable memory as the unit does (MemoryDenyWriteExecute), which disables the JIT for regular
# expressions. PR_SET_MDWE exists since Linux 6.3.
cat >"$work/confined.pl" <<'END'
use POSIX;
my %prctl = (x86_64 => 157, aarch64 => 167);
my $number = $prctl{ (POSIX::uname)[4] };
syscall $number, 65, 1, 0, 0, 0 if $number;
exec @ARGV or die;
END
confined="perl $work/confined.pl ${HAPROXY:-haproxy}"

# gateway_start [OPTION…]
gateway_start() {
	routed --prepare --config /dev/null --machine m1 --state "$work/state" --run "$work/run" \
		--gateway-http "$gateway" --pool 8 "$@" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
	unlike "$($confined -c -f "$work/run/haproxy.cfg" 2>&1)" 'WARNING|ALERT' 'HAProxy takes the configuration without a warning'
	# shellcheck disable=SC2086 # words
	start "$work/haproxy.log" $confined -db -f "$work/run/haproxy.cfg"
	haproxy_pid=$started
	within 60 listens "$gateway" || bail "$(cat "$work/haproxy.log")"
}

gateway_start
perl tests/lib/http-rows.pl "$gateway" >"$work/rows"
while read -r result name; do
	case $result in
	pass) pass "$name" ;;
	*) fail "$name" ;;
	esac
done <"$work/rows"

# --- a client that disconnects
curl -s --max-time 1 -H 'Host: one.test' "http://$gateway/wait"
ok 'a service learns at once that a client left' within 5 test -e "$work/left"

# --- a load balancer in front of the gateway
end_pid "$haproxy_pid"
gateway_start --gateway-trust 127.0.0.2 --gateway-trust 127.1.0.0/16 --gateway-connections 2 --gateway-head 10000

# ask FROM HEADER…: prints the request that the service received.
ask() {
	ask_from=$1
	shift
	for header; do
		set -- "$@" -H "$header"
		shift
	done
	curl -s --max-time 9 --interface "$ask_from" -H 'Host: one.test' "$@" "http://$gateway/" | tr -d '\r'
}
for from in 127.0.0.2 127.1.2.3; do
	got=$(ask $from 'X-Forwarded-For: 192.0.2.1' 'X-Forwarded-Proto: https' 'X-Forwarded-Host: shop.test' 'Proxy: x')
	is "$(printf '%s\n' "$got" | sed -n 's/^x-forwarded-for: //p')" "192.0.2.1, $from" \
		"trusted: the client that $from names, and its own address"
	like "$got" '^x-forwarded-proto: https$' '  the protocol'
	like "$got" '^x-forwarded-host: shop.test$' '  the host'
	unlike "$got" '^proxy:' '  but no Proxy'
done
is "$(ask 127.0.0.2 "X-Long: $(printf %010000d 0)")" "the request headers are longer than 10000 bytes" 'the limit of heads can be set'
like "$(ask 127.0.0.2)" '^x-forwarded-proto: http$' 'trusted: what it does not name is set'
got=$(ask 127.0.0.3 'X-Forwarded-For: 192.0.2.1' 'X-Forwarded-Proto: https')
like "$got" '^x-forwarded-for: 127.0.0.3$' 'not trusted: the address of another client'
unlike "$got" '192.0.2.1|https' '  without what it names'
cat >"$work/idle.pl" <<'END'
use IO::Select;
use IO::Socket::INET;
my ($from, $to) = @ARGV;
my @idle = map { IO::Socket::INET->new(LocalAddr => $from, PeerAddr => $to) or die } 1 .. 9;
exit !IO::Select->new(@idle)->can_read(1);
END
ok 'refused: too many connections of one client' perl "$work/idle.pl" 127.0.0.3 "$gateway"
ok 'accepted: as many connections of a balancer' sh -c "! perl '$work/idle.pl' 127.0.0.2 '$gateway'"

done_testing
