#!/bin/sh
# test: gate, 8 s
# debian/fetch-nats-server takes every build of a supported series, and no other. A fake apt-get plays the archive.
. tests/lib/tap.sh
. tests/lib/fixture.sh

export XDG_CACHE_HOME="$work/cache" NATS_MIRROR="file://$work/nowhere" ARCHIVE="$work/archive"
unset NATS_FILES
architecture=$(dpkg --print-architecture)
mkdir -p "$ARCHIVE" "$work/fake" "$work/root/usr/sbin" "$work/root/usr/share/doc/nats-server"
mkdir -m 755 "$work/root/DEBIAN"
printf '#!/bin/sh\n[ "$1" = update ] || cp "$ARCHIVE/${2#*/}.deb" .\n' >"$work/fake/apt-get"
chmod +x "$work/fake/apt-get"
PATH=$work/fake:$PATH

publish() { # publish SUITE VERSION [TEXT]
	printf '#!/bin/sh\necho "nats-server: v%s" # %s\n' "${2%-*}" "$2 ${3-}" >"$work/root/usr/sbin/nats-server"
	chmod +x "$work/root/usr/sbin/nats-server"
	echo licence >"$work/root/usr/share/doc/nats-server/copyright"
	printf 'Package: nats-server\nVersion: %s\nArchitecture: %s\nMaintainer: none\nDescription: test\n' \
		"$2" "$architecture" >"$work/root/DEBIAN/control"
	dpkg-deb --build "$work/root" "$ARCHIVE/$1.deb" >/dev/null
}

fetched() { # fetched [VARIABLE=VALUE]
	cat "$(env "$@" debian/fetch-nats-server 2.15)/version"
}

publish trixie 2.10.29-1
publish testing 2.16.0-1
publish unstable 2.15.3-1 GLIBC_2.42
run debian/stage-nats-servers "$architecture" "$work/staged"
like "$code $err" '^1 cannot get nats-server 2.15 .*testing has version 2.16.0.*needs glibc 2.42; supply .*NATS_FILES=FILE' \
	'a package gets neither an unknown series nor a build for a later system'
run tests/setup/nats-servers "$work/nats" newer
exits 0 'the set-up of the tests succeeds'
like "$out" "use Debian 13's" '  and names the server that they use'
ok '  without another one' [ ! -e "$work/nats/nats-server" ]

publish testing 2.15.2-3+b1
ok 'any build of the series is taken' debian/stage-nats-servers "$architecture" "$work/staged"
is "$(head -n 1 "$work/staged/carried/nats-servers")" \
	"nats-server 2.15.2 $(sha256sum <"$work/root/usr/sbin/nats-server" | cut -d ' ' -f 1)" '  and its checksum is recorded'
publish testing 2.16.0-1
is "$(fetched)" 2.15.2 'it is kept when the archive has moved on'
run env NATS_FILES="$ARCHIVE/testing.deb" debian/fetch-nats-server 2.15
like "$code $err" '^1 .*2.16.0, which Ployz does not support' 'a file of an unknown series is refused'
run env NATS_FILES="$work/root/DEBIAN/control" debian/fetch-nats-server 2.15
like "$code $err" '^1 .* is neither' 'so is a file of another kind'

publish local 2.15.4-1
is "$(fetched NATS_FILES="$ARCHIVE/trixie.deb $ARCHIVE/local.deb")" 2.15.4 'a supplied package is preferred'
publish local 2.15.5-1
is "$(fetched NATS_FILES="$work/root/usr/sbin/nats-server")" 2.15.5 'so is a program'
publish testing 2.15.6-1
echo damage >>"$(debian/fetch-nats-server 2.15)/nats-server"
is "$(fetched)" 2.15.6 'a damaged copy is fetched again'
done_testing
