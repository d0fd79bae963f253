#!/bin/sh
# test: gate, 3 s
# debian/ployz.postinst restarts the store if an upgrade changes the permissions of the leaf links, and only then. The
# test runs a copy whose paths are in $work, with stubs for the commands of systemd.
. tests/lib/tap.sh
. tests/lib/fixture.sh

mkdir -p "$work/bin" "$work/run/systemd/system" "$work/run/ployz/store" "$work/run/ployz/remotes"
touch "$work/run/ployz/nats.conf"
sed -E "/confmodule/d; s,([ =])(/run|/etc)/,\1$work\2/,g; s,/usr/lib/ployz/,$work/bin/," debian/ployz.postinst >"$work/postinst"
printf '#!/bin/sh\necho systemd 252\n' | tee "$work/bin/systemctl" >"$work/bin/choose-nats-server"
cat >"$work/bin/deb-systemd-invoke" <<END
#!/bin/sh
echo "\$2" >>"$work/units"
[ "\$2" != ployz-prepare.service ] || printf '\t"%s"\n' "\$SUBJECT" >"$work/run/ployz/store/store.conf"
[ "\$2" != ployz-prepare.service ] || [ ! -e "$work/remotes" ] || mv "$work/remotes" "$work/run/ployz/remotes/remotes.conf"
[ "\$2" != "\$KILL_AT" ] || kill -KILL \$PPID
END
chmod +x "$work"/bin/*

# configure SUBJECT [UNIT]: installs a version that permits this subject, and prints how often the store is restarted.
# The script is killed when it restarts the unit.
configure() {
	: >"$work/units"
	PATH=$work/bin:$PATH SUBJECT=$1 KILL_AT=${2-} sh "$work/postinst" configure 1 >/dev/null
	grep -cx ployz-store.service "$work/units"
} 2>/dev/null

printf '\t"a"\n' >"$work/run/ployz/store/store.conf"
is "$(configure a)" 0 'the store keeps running if the permissions stay'
is "$(configure b)" 1 'it is restarted if they change'
is "$(configure b)" 0 'a reinstallation does not restart it again'
is "$(configure c ployz-leased.service)" 0 'an upgrade is killed before it restarts the store'
is "$(configure c)" 1 'the repeated upgrade restarts it'
is "$(grep -cx ployz-nats.service "$work/units")" 0 'the bus keeps running'
echo 'no_randomize: true' >"$work/remotes"
configure c >/dev/null
is "$(grep -cx ployz-nats.service "$work/units")" 1 'it is restarted if the new version lists the stores differently'

override=$work/etc/needrestart/conf.d/ployz.conf
is "$(readlink "$override")" /usr/share/ployz/needrestart.conf 'needrestart gets the override'
rm "$override" && : >"$override"
configure c >/dev/null
ok "an administrator's file in its place is kept" test ! -L "$override"
done_testing
