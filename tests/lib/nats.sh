# Finds the versions of nats-server that tests/setup/nats-servers has fetched. Sourced after tests/lib/fixture.sh.

# The oldest series that Ployz supports.
NATS_SERIES=2.10
# The other series of debian/nats-servers.
NATS_TOO_OLD=2.9 NATS_NEWER=2.15

# nats_version too-old|oldest|newer|VERSION: prints the version, and fails if it has not been fetched.
nats_version() (
	found=
	for version in $(find "${NATS_DIR:-$BUILD/nats}/" -mindepth 2 -maxdepth 2 -name nats-server -printf '%h\n' 2>/dev/null |
		sed 's,.*/,,' | sort -V); do
		case $version in
		"$NATS_SERIES".*) kind=oldest ;;
		"$NATS_TOO_OLD".*) kind=too-old ;;
		"$NATS_NEWER".*) kind=newer ;;
		*) kind=unknown ;;
		esac
		[ "$1" != "$kind" ] && [ "$1" != "$version" ] || found=$version
	done
	[ -n "$found" ] && echo "$found"
)

# need_nats too-old|oldest|newer|VERSION: sets $version. Without that server, it skips the whole test.
need_nats() {
	# shellcheck disable=SC2034 # the caller reads it
	version=$(nats_version "$1") || skip_all "there is no $1 nats-server"
}
