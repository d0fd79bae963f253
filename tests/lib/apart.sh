# Runs a test in its own pid, network and mount namespaces, with an empty /run. Everything that the test creates there
# is destroyed with the namespaces. Sourced after tests/lib/fixture.sh.

# apart SCRIPT: runs the script again inside the namespaces, where this call returns; outside, the call exits with the
# script's status. The host's engine has its bridges in another network namespace, so the test starts its own engine.
apart() {
	[ -z "${APART-}" ] || return 0
	unshare --mount --propagation unchanged --pid --net --ipc --fork true 2>/dev/null ||
		skip_all 'cannot create namespaces'
	tests/contain 0 sh "$1"
	exit
}

# contained_track: records the tests that this script starts through tests/contain, and stops them when it ends.
contained_track() {
	CONTAINED=$work/contained
	export CONTAINED
	mkdir "$CONTAINED"
	at_end contained_end
}

# Stops the recorded tests that still run, all at once, and waits until they have cleaned up.
contained_end() {
	contained_pids=
	for contained in "$CONTAINED"/*; do
		[ -s "$contained" ] && [ "$(born "${contained##*/}")" = "$(cat "$contained")" ] || continue
		kill -TERM "${contained##*/}" && contained_pids="$contained_pids ${contained##*/}"
	done
	for contained in $contained_pids; do
		within 90 gone "$contained"
	done
}

# Skips the test unless WireGuard can run in user space.
need_wireguard() {
	command -v wireguard-go >/dev/null || skip_all 'wireguard-go is not installed'
	[ -e /dev/net/tun ] || skip_all 'there is no /dev/net/tun'
}

# wireguard_answers DEVICE [COMMAND…]: whether wireguard-go serves the device; the checks run under COMMAND. wg deletes
# the socket if the connection is refused, and a wireguard-go that is not listening yet then exits. perl therefore tests
# the socket first.
wireguard_answers() {
	answering=$1
	shift
	"$@" perl -MIO::Socket::UNIX -e 'exit !IO::Socket::UNIX->new($ARGV[0])' "/run/wireguard/$answering.sock" &&
		"$@" wg show "$answering"
}
