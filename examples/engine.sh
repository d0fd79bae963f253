# shellcheck shell=sh
# Shell functions with which the examples' scripts load an image into the container engine. Sourced.

refuse() {
	echo "image: $1" >&2
	exit 1
}

# need PROGRAM...: exits unless the programs are installed. Each has a Debian package of its name.
need() {
	for program; do
		command -v "$program" >/dev/null ||
			refuse "cannot run $program: it is not installed; run \`apt-get install $program\`"
	done
}

# Sets $engine to the first of these: $DOCKER_HOST, the engine of `ployzctl dev` (that of m1 if there are several
# machines), the engine of the installed system, and Docker's default socket. Exits if it cannot be used.
find_engine() {
	own=${PLOYZ_DIR:-/var/lib/ployz-dev}/run/docker.sock
	[ -S "$own" ] || own=${own%/run/*}/m1/run/docker.sock
	if [ ! -S "$own" ]; then
		own=$(grep -s '^engine *=' /etc/ployz/ployz.conf | sed 's,.*unix://,,')
	fi
	engine=${DOCKER_HOST:-unix://${own:-/var/run/docker.sock}}
	[ -w "${engine#unix://}" ] ||
		refuse "cannot use the container engine at $engine; run this as root, after \`ployzctl init\` or \`ployzctl dev\`"
}

# load_image NAME TAR CHANGE: loads a root file system into $engine as the image NAME, and prints NAME.
# CHANGE is one Dockerfile instruction, URL-encoded.
load_image() {
	# The engine reports an error that occurs during the transfer in the body of a successful response.
	if ! response=$(curl -sS --fail-with-body --unix-socket "${engine#unix://}" -H 'Content-Type: application/x-tar' \
		--data-binary "@$2" "http://engine/images/create?fromSrc=-&repo=$1&changes=$3" 2>&1) ||
		[ "${response#*\"error\"}" != "$response" ]; then
		refuse "cannot load $1 into the container engine at $engine: $response"
	fi
	echo "$1"
}
