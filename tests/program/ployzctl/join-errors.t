#!/bin/sh
# test: gate, 39 s
# Tests refused joins. Each prints one sentence with the cause and the next step, exits with the matching code, and
# leaves the machine unchanged.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/meshd.sh
. tests/lib/second.sh
. tests/lib/join.sh

first_begin
machine_new 2
conf=$work/2/ployz.conf
cp "$conf" "$work/ployz.2"

# refused WHAT CODE TOKEN REASON NEXT [OPTION…]
refused() {
	refused_what=$1 refused_code=$2 refused_token=$3 refused_reason=$4 refused_next=$5
	shift 5
	cp "$conf" "$work/before"
	join 2 "$refused_token" "$@"
	is "$code" "$refused_code" "$refused_what"
	like "$err" "^[a-z]*: [^;]*$refused_reason.*; .*$refused_next" '  the cause and the next step'
	is "$(printf '%s\n' "$err" | wc -l)" 1 '  in one line'
	is "$(left 2)" '' '  nothing is left'
	is "$(cat "$conf")" "$(cat "$work/before")" '  the configuration is as it was'
	cp "$work/ployz.2" "$conf"
}

# --- the token
token=$(invite)
short=${token%?????}
case $token in
*AAA) changed=${token%???}BBB ;;
*) changed=${token%???}AAA ;;
esac
refused 'a token that is cut off' 2 "$short" 'cannot use the token: it is incomplete or was modified' 'copy the whole token'
refused 'a changed one' 2 "$changed" 'it is incomplete or was modified' 'copy the whole token'
refused 'another text' 2 'hello' 'it does not begin with ployz-' 'ployzctl machine invite'
refused 'none' 2 '' 'it does not begin with ployz-' 'ployzctl machine invite'
refused 'one of another version' 2 "ployz-2${token#ployz-1}" 'it is from a different version' 'install the Ployz version'

# --- this machine
printf 'wireguard = none\n' >>"$conf"
refused 'a machine without a mesh' 6 "$token" 'does not enable the mesh' 'set .wireguard = auto.'
too_old=$(nats_version too-old) || bail 'there is no too-old nats-server; run `make setup-check`'
printf 'nats-server = %s/nats/%s/nats-server\n' "$BUILD" "$too_old" >>"$conf"
refused 'an old nats-server' 6 "$token" "$too_old" '2\.10'
start "$work/engine.log" perl -MIO::Socket::UNIX -e '
	my $listener = IO::Socket::UNIX->new(Local => $ARGV[0], Listen => 1) or die "$!\n";
	my $client = $listener->accept;
	1 while <$client> =~ /\S/;
	print $client "HTTP/1.0 200 OK\r\n\r\n", q({"Version":"19.03.15","ApiVersion":"1.40"})' "$work/old.sock"
within 30 test -S "$work/old.sock"
printf 'engine = unix://%s/old.sock\n' "$work" >>"$conf"
refused 'an old container engine' 6 "$token" 'its API version is 1\.40' 'install Docker 20\.10'
# hidden PATH: makes the path unusable on machine 2.
hidden() {
	at 2 mount --bind /dev/null "$1"
}
program=$(realpath "$(command -v wireguard-go)")
hidden "$program"
refused 'no WireGuard in the kernel, and no wireguard-go' 1 "$token" 'the kernel does not support WireGuard, and the fallback failed: cannot run wireguard-go' \
	'modprobe wireguard.*install wireguard-go'
at 2 umount "$program"
hidden /dev/net/tun
refused 'no TUN' 1 "$token" 'the kernel does not support WireGuard, and the fallback failed: cannot run wireguard-go: .*TUN' '/dev/net/tun'
at 2 umount /dev/net/tun
printf 'run = /proc/nowhere\n' >>"$conf"
refused 'a directory that cannot be made' 6 "$token" 'cannot create /proc/nowhere/join' 'as root'
mkdir -p "$work/2/lib/meshd"
start "$work/lock" flock "$work/2/lib/meshd/lock" sleep 100
lock_pid=$started
within 30 sh -c '! flock -n "$1" true' sh "$work/2/lib/meshd/lock"
join 2 "$token"
exits 6 'a meshd that runs'
like "$err" 'meshd is running on this machine; run .systemctl stop ployz.target' '  is named'
end_pid "$lock_pid"
rm -r "$work/2/lib"

# --- the inviting machine
ip link set port2 down
refused 'an inviting machine that is cut off' 3 "$token" 'cannot reach the inviting machine at 10\.9\.0\.1:51820' 'no firewall blocks that UDP port'
joining 2 "$token" >"$work/interrupted" 2>&1 &
joining_pid=$!
runs() {
	pgrep -f 'wireguard-go -f ployz-join'
}
within 30 runs
pkill -INT -f 'meshd --join'
wait "$joining_pid"
is $? 6 'an interrupted join'
like "$(cat "$work/interrupted")" 'cannot join the cluster: interrupted by a signal; run the command again' '  reports it'
is "$(left 2)" '' '  nothing is left'
ip link set port2 up
end_pid "$meshd_pid"
refused 'a stopped meshd there' 9 "$token" 'did not answer the request' 'that ployz-meshd is running'
sed -i 's/"boot":"[^"]*"/"boot":"another"/g' "$state/guests.json"
meshd_start
ended() {
	grep -q '"ended":true' "$state/guests.json"
}
within 20 ended
refused 'an expired token' 6 "$token" 'the invite has expired' 'ployzctl machine invite'

# --- a join that is killed removes nothing; the next one does
ip link set port2 down
joining 2 "$token" >"$work/killed" 2>&1 &
joining_pid=$!
within 30 runs
pkill -KILL -f 'meshd --join'
wait "$joining_pid"
none_runs() {
	! runs
}
ok 'the programs of a killed join end' within 30 none_runs
ip link set port2 up
join 2 "$(invite)"
exits 0 'the next join works' || diag "$err"
is "$(find "$work/2" -name '*join*'; left 2 | grep ployz-join)" '' 'and leaves nothing of the killed one'
done_testing
