#!/bin/sh
# Installs or upgrades the Ployz client for the current user, from a release.
#
#   sh install.sh [RELEASE]
#
# RELEASE is the URL or the directory of the release's files. The default is the directory of this script if the release
# is there, and otherwise PUBLISHED_AT. The files go to ~/.local/lib/ployz, and the link to ~/.local/bin; PLOYZ_PREFIX
# replaces ~/.local.
#
# The key of a signed release is kept, and every later release must have its signature.
#
# The braces make a shell read the whole script before it runs anything, also from a pipe that breaks.
{
set -eu

PUBLISHED_AT='' # the URL of `make dist`
MARK=.installed # in each directory that this script has made, with the checksum of its archive

refuse() {
	printf 'install.sh: %s\n' "$1" >&2
	exit 1
}

has() {
	command -v "$1" >/dev/null 2>&1
}

download() { # download URL FILE
	if has curl; then
		curl --fail --silent --show-error --location --speed-time 60 --output "$2" -- "$1"
	elif has wget; then
		wget -q -O "$2" -- "$1"
	else
		refuse "cannot download $1: there is neither curl nor wget; install one of them"
	fi
}

fetch() { # fetch NAME
	case $release in
	*://*) download "$release/$1" "$work/$1" ;;
	*) cp -- "$release/$1" "$work/$1" ;;
	esac || refuse "cannot get $release/$1, so nothing was changed; check the address and the free space"
}

checksum_of() { # checksum_of FILE
	if has sha256sum; then
		sha256sum <"$1"
	else
		shasum -a 256 <"$1"
	fi | cut -d ' ' -f 1
}

# listed PATTERN: prints the names in the checksums that match the extended regular expression.
listed() {
	sed 's/^[0-9a-f]* [ *]//' "$work/SHA256SUMS" | grep -Ex "$1"
}

fetch_listed() { # fetch_listed NAME
	fetch "$1"
	grep -qxF "$(checksum_of "$work/$1")  $1" "$work/SHA256SUMS" ||
		refuse "cannot use $1: its checksum is wrong, so nothing was changed; repeat the command"
}

is_signed_by() { # is_signed_by KEY
	if has gpgv; then
		gpgv --homedir "$work" --keyring "$1" "$work/SHA256SUMS.asc" "$work/SHA256SUMS"
	else
		sqv --keyring "$1" "$work/SHA256SUMS.asc" "$work/SHA256SUMS"
	fi >"$work/verdict" 2>&1
}

check_signature() {
	if ! listed 'ployz\.gpg' >/dev/null; then
		[ ! -e "$kept_key" ] ||
			refuse "cannot use the release: unlike the installed one, it is not signed; if you trust it, delete $kept_key"
		return
	fi
	has gpgv || has sqv || refuse 'cannot verify the release: there is neither gpgv nor sqv; install GnuPG'
	fetch SHA256SUMS.asc
	fetch_listed ployz.gpg
	if [ -e "$kept_key" ]; then
		is_signed_by "$kept_key" ||
			refuse "cannot use the release: the key of the installed one has not signed it; if you trust it, delete $kept_key"
	else
		is_signed_by "$work/ployz.gpg" ||
			refuse "cannot use the release: its signature is wrong ($(tail -n 1 "$work/verdict")); ask its publisher"
	fi
	verified='checksum and signature'
}

# Sets $architecture, and $program to the file that becomes ployzctl.
choose_platform() {
	case $(uname -s) in
	Linux) program=ployzctl ;;
	Darwin) program=ployzctl-docker ;;
	*) refuse "cannot install on $(uname -s): there is no client for it; use Linux or macOS" ;;
	esac
	case $(uname -m) in
	x86_64 | amd64) architecture=amd64 ;;
	aarch64 | arm64) architecture=arm64 ;;
	*) refuse "cannot install on $(uname -m): there is no client for it; use amd64 or arm64" ;;
	esac
}

choose_release() { # choose_release [RELEASE]
	[ $# -le 1 ] || refuse 'cannot use more than one argument; run `sh install.sh [URL or DIRECTORY]`'
	release=$PUBLISHED_AT
	if [ "${0##*/}" = install.sh ] && grep -qs ' ployzctl-' "${0%install.sh}SHA256SUMS"; then
		release=$(dirname -- "$0")
	fi
	release=${1:-$release}
	[ -n "$release" ] || refuse "cannot find the release: this script names none; end the command with \`| sh -s URL\`"
	release=${release%/}
}

choose_prefix() {
	prefix=${PLOYZ_PREFIX:-$HOME/.local}
	case $prefix in
	\~* | *:*) refuse "cannot install in $prefix: it has a colon, or begins with a tilde; set PLOYZ_PREFIX to a plain path" ;;
	esac
	mkdir -p -- "$prefix/bin" "$prefix/lib/ployz" && [ -w "$prefix/bin" ] && [ -w "$prefix/lib/ployz" ] ||
		refuse "cannot install in $prefix; set PLOYZ_PREFIX to a directory that you can write"
	prefix=$(CDPATH='' cd -- "$prefix" && pwd)
}

# Prints the name of the directory in $clients to which the link leads, or nothing.
linked_client() {
	target=$(readlink "$link") || return 0
	case $target in
	*/lib/ployz/ployzctl-*/*) target=${target%/*} && echo "${target##*/}" ;;
	esac
}

# Sets $outdated to the names of the earlier clients. The linked one is not among them, because a running command may
# still need its files. Nor is one that a second installer adds after this call.
find_outdated() {
	outdated=
	for mark in "$clients"/ployzctl-*/"$MARK"; do
		directory=${mark%/*}
		[ ! -e "$mark" ] || [ "${directory##*/}" = "$(linked_client)" ] || outdated="$outdated ${directory##*/}"
	done
}

choose_archive() {
	archive=$(listed "ployzctl-[0-9][0-9a-z.+~]*-linux-$architecture\\.tar\\.gz") ||
		refuse "cannot install from $release: it has no client for $architecture; take another release"
	name=${archive%.tar.gz}
}

is_installed() {
	[ -x "$link" ] && grep -qsxF "$(grep -F "  $archive" "$work/SHA256SUMS")" "$clients/$(linked_client)/$MARK"
}

unpack() {
	fetch_listed "$archive"
	tar -xzf "$work/$archive" -C "$work" && [ -x "$work/$name/$program" ] &&
		grep -F "  $archive" "$work/SHA256SUMS" >"$work/$name/$MARK" ||
		refuse "cannot unpack $archive, so nothing was changed; check the free space in $clients"
	[ "$program" != ployzctl ] || "$work/$name/ployzctl" version >/dev/null ||
		refuse "cannot run the client in $clients, so nothing was changed; set PLOYZ_PREFIX to another directory"
	sync
}

# The link is replaced by a rename, so it always leads to a whole client.
switch_link() {
	mv "$work/$name" "$clients/$name.$suffix"
	ln -s "$clients/$name.$suffix/$program" "$link.$suffix"
	mv -f "$link.$suffix" "$link"
	for directory in $outdated; do
		[ "$directory" = "$(linked_client)" ] || rm -rf "${clients:?}/$directory"
	done
}

choose_release "$@"
choose_platform
choose_prefix
clients=$prefix/lib/ployz link=$prefix/bin/ployzctl
kept_key=$clients/ployz.gpg verified=checksum
if [ -e "$link" ] || [ -L "$link" ]; then
	[ -n "$(linked_client)" ] || refuse "cannot replace $link: this script has not made it; remove it, or set PLOYZ_PREFIX"
fi
find_outdated
work=$(mktemp -d "$clients/download.XXXXXX")
suffix=${work##*.}
trap 'rm -rf "$work" "$link.$suffix"' EXIT
trap 'exit 1' HUP INT TERM
fetch SHA256SUMS
check_signature
choose_archive
if is_installed; then
	echo "$name is already installed as $link"
else
	unpack
	switch_link
	echo "installed $name as $link, after checking its $verified"
fi
[ ! -e "$work/ployz.gpg" ] || mv "$work/ployz.gpg" "$kept_key"
[ "$(command -v ployzctl)" = "$link" ] || echo "to use it, add this line to your shell's profile: export PATH=\"$prefix/bin:\$PATH\""
}
