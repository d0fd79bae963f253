# Runs a test in its own pid, network and mount namespaces, with an empty /run. Everything that the test creates there
# is destroyed with the namespaces. Sourced after tests/lib/fixture.sh.

# apart SCRIPT: runs the script again inside the namespaces, where this call returns; outside, the call exits with the
# script's status. The host's engine has its bridges in another network namespace, so the test starts its own engine.
apart() {
	[ -z "${APART-}" ] || return 0
	[ "$(id -u)" -eq 0 ] || skip_all 'namespaces of its own are for root'
	signals_hold
	apart_disk=$(trap '' INT TERM HUP; mktemp -d /var/tmp/plt.XXXXXX) || exit 1
	at_end "rm -rf $apart_disk"
	signals_take
	# In a chroot, / is neither a mount point nor the root of the mount namespace. engine_in_place makes it the root
	# and mounts the cgroups, which container engines need.
	env -u DOCKER_HOST -u ENGINE_PRIVATE APART=yes TMPDIR="$work" ENGINE_TMPDIR="$apart_disk" \
		unshare --mount --propagation unchanged --pid --net --ipc --fork --kill-child sh -c '
		nsenter --mount=/proc/self/ns/mnt mount --make-rprivate / && mount -t proc proc /proc &&
		mount -t tmpfs -o mode=755 tmpfs /run && ip link set lo up &&
		. tests/lib/engine.sh && engine_in_place sh "$1"' sh "$1"
	exit
}

# Skips the test unless WireGuard can run in user space.
need_wireguard() {
	command -v wireguard-go >/dev/null || skip_all 'wireguard-go is not installed'
	[ -e /dev/net/tun ] || skip_all 'there is no /dev/net/tun'
}

# need_nats VERSION: skips the test unless that version of nats-server has been fetched.
need_nats() {
	[ -x "$BUILD/nats/$1/nats-server" ] || skip_all "tests/setup/nats-servers $BUILD/nats fetches nats-server $1"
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
