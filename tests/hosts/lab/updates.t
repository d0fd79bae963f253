#!/bin/sh
# test: long, 16 s; needs: clients package
# An update of the system replaces libraries: needrestart leaves Ployz alone, and the step of `doctor` works.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

# replace FILE: gives it a new inode, as dpkg does.
replace() {
	on m1 sh -c 'cp -p $1 /usr/new && mv /usr/new $1' sh "$1" || bail "cannot replace $1"
}

note() {
	on m1 ployzctl doctor | grep -A 1 '^note: .*an update has replaced'
}

# The gateway reports its age in whole seconds.
noted_after() { # noted_after FILE
	replace "$1"
	note | grep 'reload ployz-gateway'
}

is_current() {
	on m1 ployzctl doctor && ! note && ! on m1 sh -c 'for pid in $(ps -e -o pid=,user:32= | sed -n "s/ ployz-.*//p"); do
		cat /proc/$pid/maps; done | grep "/usr/.*(deleted)"'
}

lab_begin
lab_machine m1
lab_install m1
on m1 ployzctl init test >"$work/out" 2>&1 || bail "$(cat "$work/out")"
is "$(on m1 perl -e 'our %nrconf = (override_rc => {qr(^dbus) => 0}); do $_ for </etc/needrestart/conf.d/*.conf>;
	for $unit (@ARGV) { print "$unit " if grep { $unit =~ $_ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}} }' \
	dbus.service ployz-gateway.service ssh.service)" 'dbus.service ployz-gateway.service ' 'the override adds only Ployz'
ok 'a new machine has no note' within 30 is_current

ok 'a new HAProxy is noted' within 30 noted_after /usr/sbin/haproxy
unlike "$(note)" restart '  and needs no restart'
replace '/usr/lib/*/libssl.so.3'
like "$(note)" 'replaced: .*libssl.so.3' 'a new OpenSSL is noted'
ok '  but is no problem' on m1 ployzctl doctor
ok 'the step succeeds' on m1 sh -c "$(note | sed -n 's/.*`\(.*\)`.*/\1/p')"
ok '  and no process of Ployz has a replaced file' within 60 is_current

ok 'purge' lab_apt m1 purge ployz
ok '  removes the override' on m1 test ! -e /etc/needrestart
done_testing
