#!/bin/sh
# test: gate, 12 s
# The installation on a new server waits for each lock of apt. apt has a private state, and a dpkg that does nothing.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
root=$work/apt
export APT_CONFIG="$work/apt.conf" DPKG_ADMINDIR="$root/var/lib/dpkg"

control() { # control NAME FIELD
	printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: a <a@example.com>\nDescription: a\n%s\n' "$@"
}

package() { # package NAME FIELD
	install -d -m 755 "$work/$1/DEBIAN"
	control "$@" >"$work/$1/DEBIAN/control"
	dpkg-deb --build "$work/$1" "$work/repo/$1.deb" >/dev/null || bail "cannot build $1"
}

# hold LOCK: resets the state of apt, and starts a process that has the lock.
hold() {
	rm -rf "${root:?}/var" "$work/sleeps" "$work/holder"
	mkdir -p "$DPKG_ADMINDIR" "$root/var/lib/apt/lists/partial" "$root/var/cache/apt/archives/partial" "$root/var/log/apt"
	: >"$DPKG_ADMINDIR/status"
	start "$work/holder" tests/lib/hold-lock "$root/var/$1"
	holder=$started
	within 30 grep -q locked "$work/holder" || bail "cannot lock $1"
}

installs() { # installs PACKAGE [SED-SCRIPT]
	{ printf 'install\n\n' && cat "$work/repo/$1.deb"; } | sh -c "$(sed "${2-}" ployzctl/cluster/setup/remote.sh)"
}

# The script finds this sleep first, which records the wait and shortens it.
mount -t tmpfs tmpfs /usr/local/sbin || bail 'cannot create a private mount'
printf '#!/bin/sh\n[ "$1" = 2 ] || exec /bin/sleep "$@"\necho >>%s/sleeps\n/bin/sleep 0.2\n' "$work" >/usr/local/sbin/sleep
chmod 755 /usr/local/sbin/sleep
mkdir -p "$work/repo" "$root/etc/apt/apt.conf.d" "$root/etc/apt/preferences.d"
package needed 'Section: misc'
(cd "$work/repo" && dpkg-scanpackages . >Packages 2>/dev/null) || bail 'cannot list the packages'
package main 'Depends: needed'
package broken 'Depends: absent'
echo "deb [trusted=yes] copy:$work/repo ./" >"$root/etc/apt/sources.list"
cat >"$APT_CONFIG" <<END
Dir "$root"; Dir::State::status "$DPKG_ADMINDIR/status"; Dir::Bin::dpkg "/bin/true"; APT::Sandbox::User "root";
END

for lock in lib/dpkg/lock-frontend lib/dpkg/lock lib/apt/lists/lock cache/apt/archives/lock; do
	hold $lock
	installs main >"$work/out" 2>&1 &
	installing=$!
	ok "it waits for /var/$lock" within 30 test -e "$work/sleeps"
	control other 'Status: install ok installed' >"$work/status"
	mv "$work/status" "$DPKG_ADMINDIR/status"
	end_pid "$holder"
	wait $installing
	is "$? $(cat "$work/out")" '0 ' "  then installs, and would not undo the other program's package"
done

hold lib/apt/lists/lock
run installs main 's/^LOCK_WAIT_S=.*/LOCK_WAIT_S=4/'
like "$code $err" "^1 apt is still locked after 4 s: .*lists/lock.* process $holder .*; repeat " 'the wait ends, and names the holder'
hold unrelated
run installs broken
like "$err" 'Depends: absent' 'another error is reported'
ok '  without a wait' test ! -e "$work/sleeps"
done_testing
