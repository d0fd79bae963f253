#!/bin/sh
# test: long, 59 s; needs: clients package
# The package conforms to Debian's policy, and states its dependencies.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

! reason=$(lab_obstacle) || skip_all "$reason"

ok 'lintian has no error or warning' debian/build-package check 12
depends=$(dpkg-deb --field "$BUILD/deb/12"/ployz_*.deb Depends)
unlike "$depends" 'nats|knot|sodium' 'it carries nats-server, and the libraries whose names change'
like "$depends" 'libssl3.*libsystemd0' "it depends on the host's OpenSSL and systemd"
dpkg-deb --extract "$BUILD/deb/12"/ployz_*.deb "$work/root"
is "$(cat "$work/root/usr/share/doc/ployz/carried/nats-servers")" "$(cd "$work/root/usr/lib/ployz" && for server in nats-server*; do
	echo "$server $("./$server" --version | sed 's/.* v//') $(sha256sum <"$server" | cut -d ' ' -f 1)"
done)" 'it records the version and checksum of each nats-server'
is "$(readelf --dynamic "$work/root/usr/bin/ployzctl" | grep -oE 'R(UN)?PATH')" RUNPATH \
	"the loader's options take precedence over the path of its libraries"
like "$depends" 'haproxy' 'on HAProxy'
like "$depends" 'docker\.io \| podman' 'on either engine'
unlike "$depends" 'wireguard' 'and on no tool of WireGuard'
for package in ployz ployzctl; do
	is "$(dpkg-deb --contents "$BUILD/deb/12/$package"_*.deb | grep -o 'docs/.*[^/]$' | sort)" "$(find docs -type f | sort)" \
		"$package has the guides and their images, uncompressed"
done
for field in Provides Replaces Conflicts; do
	like "$(dpkg-deb --field "$BUILD/deb/12"/ployz_*.deb $field)" '^ployzctl' "$field names the client package"
done
for package in ployz ployzctl; do
	is "$(dpkg-deb --contents "$BUILD/deb/12/$package"_*.deb | grep -cE '(bin|completions[.d]*)/_?ployzctl')" 4 \
		"$package has the client and three completions"
	is "$(dpkg-deb --contents "$BUILD/deb/12/$package"_*.deb | grep -c 'share/ployz/schemas/.*\.json')" 3 \
		"$package has the JSON Schemas"
done
set -- "$BUILD/deb/12"/ployzctl_*.deb
is "$(dpkg-deb --field "$1" Depends | tr , '\n' | grep -v '^ *lib' | xargs)" openssh-client 'the client needs only libraries and ssh'
unlike "$(dpkg-deb --contents "$1")" '/lib/(ployz|systemd)/' 'and has no daemon or unit'
done_testing
