# Shell functions that find this machine's Debian mirror and release, and use the packages and trees of others. Sourced.

KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# Prints the URL of the Debian mirror that this machine uses.
debian_mirror() {
	apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' |
		head -n 1
}

# Prints the number of this machine's Debian release, or nothing if it has none.
debian_release() {
	(. /etc/os-release && [ "$ID" != debian ] || echo "${VERSION_ID-}")
}

# package_directory RELEASE ARCHITECTURE: prints the name of the directory in BUILD/deb that has those packages.
package_directory() {
	if [ "$2" = "$(dpkg --print-architecture)" ]; then echo "$1"; else echo "$1-$2"; fi
}

# in_tree TREE DIR COMMAND…: runs the command in a tree of tests/setup/tree, without a network, and with DIR as /mnt.
in_tree() {
	unshare --mount --pid --net --fork --kill-child --mount-proc="$1/proc" sh -ec '
		root=$1
		mount --bind "$2" "$root/mnt"
		mount --rbind /dev "$root/dev"
		shift 2
		exec chroot "$root" env -u TMPDIR LC_ALL=C.UTF-8 "$@"' sh "$@"
}

# private_apt_lists MIRROR SUITE DIR [ARCHITECTURE]: prepares DIR for private_apt. DIR is absolute, and holds a private
# configuration of apt that shares only the keys and network settings of this machine. Expired lists are accepted: those
# of sid are valid for only a week, and a program from an outdated mirror is sufficient.
private_apt_lists() {
	private_architecture=${4:-$(dpkg --print-architecture)}
	mkdir -p "$3/lists/partial" "$3/cache/archives/partial" "$3/sources"
	chmod 755 "$3"
	printf 'Types: deb\nURIs: %s\nSuites: %s\nComponents: main\nTargets: Packages\nSigned-By: %s\n' \
		"$1" "$2" "$KEYRING" >"$3/sources/suite.sources"
	private_apt "$3" update -o Acquire::Retries=1 -o Acquire::http::Timeout=20
}

# debian_unpack MIRROR SUITE PACKAGE DIR [ARCHITECTURE]: downloads the package, verifies its signature, and unpacks it
# into DIR/debs/root.
debian_unpack() {
	rm -rf "$4/debs"
	mkdir -p "$4/debs"
	private_apt_lists "$1" "$2" "$4" "${5-}" &&
		(cd "$4/debs" && private_apt "$4" download "$3/$2") && dpkg-deb -x "$4"/debs/*.deb "$4/debs/root"
}

private_apt() { # private_apt DIR ARGUMENT…
	private_dir=$1
	shift
	LC_ALL=C apt-get "$@" -q -o Dir::State::Lists="$private_dir/lists" -o Dir::Cache="$private_dir/cache" \
		-o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$private_dir/sources" \
		-o Dir::Etc::Preferences=/dev/null -o Dir::Etc::PreferencesParts=/dev/null \
		-o APT::Architecture="$private_architecture" -o APT::Architectures="$private_architecture" \
		-o Acquire::Languages=none -o APT::Sandbox::User=root -o Acquire::Check-Valid-Until=false </dev/null
}
