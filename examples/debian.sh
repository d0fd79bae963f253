# shellcheck shell=sh
# Shell functions with which the examples' scripts build images from Debian 13's packages. Sourced after engine.sh.

KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg
cache=$(realpath -m "${PLOYZ_IMAGE_CACHE:-/var/cache/ployz-examples}")

# take_arguments ARGUMENT…: accepts --tar, or no argument; the latter needs an engine.
take_arguments() {
	case $#-${1-} in
	0-)
		need curl
		find_engine
		;;
	1---tar) ;;
	*)
		echo 'usage: image [--tar]' >&2
		exit 2
		;;
	esac
}

# tar_path NAME FILE…: prints the path in the cache of an image that is built from these files.
tar_path() (
	name=$1
	shift
	echo "$cache/$name-$(uname -m)-$(cat "$@" | sha256sum | cut -c 1-16).tar"
)

# begin_build EXAMPLE: waits for another build of the example, and sets $new to an empty directory that is removed at exit.
begin_build() {
	[ "$(id -u)" = 0 ] || refuse "cannot build an image for examples/$1: only root can; run this as root"
	need mmdebstrap
	mkdir -p "$cache" || refuse "cannot create $cache; set PLOYZ_IMAGE_CACHE to another directory"
	exec 9>"$cache/$1.lock"
	flock 9
	new=$cache/$1.new
	trap 'rm -rf --one-file-system "$new"' EXIT
	trap 'exit 130' INT TERM HUP
	rm -rf --one-file-system "$new"
	umask 022
	mkdir "$new"
}

# unpack PACKAGES [SUITE]: unpacks the packages and their dependencies into $new/packages, without running their
# installation scripts.
unpack() {
	suite=${2:-trixie}
	mirror=$(apt-get indextargets --format "\$(SITE)" 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' |
		head -n 1)
	[ -n "$mirror" ] || refuse "cannot find a Debian mirror: apt has no lists of one; run \`apt-get update\`"
	mmdebstrap --variant=extract --mode=root --include="base-files,libc-bin,busybox-static,$1" "$suite" "$new/packages" \
		"deb [signed-by=$KEYRING] $mirror $suite main" >"$new/log" 2>&1 </dev/null ||
		refuse "cannot fetch the packages of Debian $suite from $mirror: $(tail -n 12 "$new/log")"
}

# copy_programs TO FILE…: copies programs and modules with their libraries from the current directory, and adds the
# commands of busybox. The rest of the packages is several times as large, and Ployz copies an image to every machine
# that runs it.
copy_programs() (
	to=$1
	shift
	for file; do
		echo "$file"
		# A module is listed with its libraries, although it uses symbols of its program.
		chroot . /usr/bin/ld.so --list "/$file" >"$new/libraries"
		grep -o '/[^ ]*' "$new/libraries" | cut -c 2-
	done >"$new/files"
	mkdir -p "$to"
	sort -u "$new/files" | xargs cp --dereference --parents -t "$to" usr/bin/busybox
	ln -s usr/bin "$to/bin"
	chroot "$to" /usr/bin/busybox --install -s /usr/bin
	install -d -m 1777 "$to/tmp"
)

# add_user NAME ID: writes the users and groups of the image in the current directory.
add_user() {
	mkdir -p etc
	printf '%s\n' root:x:0:0::/:/bin/sh "$1:x:$2:$2::/:/bin/false" >etc/passwd
	printf '%s\n' root:x:0: "$1:x:$2:" >etc/group
}

# pack DIRECTORY TAR: the file appears only when it is complete.
pack() {
	tar -C "$1" --sort=name --mtime=@0 --numeric-owner -cf "$new/image.tar" .
	sync "$new/image.tar"
	mv "$new/image.tar" "$2"
}
