#!/bin/sh
# test: gate, 3 s
# debian/ployz.preinst refuses to replace a running version that is too old, and postrm then restores what the prerm of
# that version has changed. The test runs copies whose paths are in $work, with a stub for systemctl;
# tests/release/stopped.t uses apt.
. tests/lib/tap.sh
. tests/lib/fixture.sh

mkdir -p "$work/bin" "$work/run/systemd/system" "$work/usr/share/ployz" "$work/usr/lib/ployz"
for script in preinst postrm; do
	sed -E "s,([ =\"])(/run|/etc|/usr|/var)/,\1$work\2/,g" debian/ployz.$script >"$work/$script"
done
# The units in $ACTIVE have the state $STATE, until the job in the file `jobs` has been listed.
cat >"$work/bin/systemctl" <<END
#!/bin/sh
[ "\$1" != --quiet ] || shift
verb=\$1
shift
case \$verb in
--version) echo "systemd \${SYSTEMD:-257} (1)" ;;
list-jobs) [ ! -e "$work/jobs" ] || { cat "$work/jobs" && mv "$work/jobs" "$work/stopped"; } ;;
start) echo "\$1" >>"$work/started" && [ -z "\${FAILS-}" ] ;;
is-active)
	for unit; do
		[ "\$unit" = "\$ACTIVE" ] && [ ! -e "$work/stopped" ] && echo "\${STATE:-active}" && exit
		echo inactive
	done
	exit 3
	;;
esac
END
chmod +x "$work/bin/systemctl"
PATH=$work/bin:$PATH

while read -r expected version unit state <&4; do
	run env ACTIVE="$unit" STATE="$state" sh "$work/preinst" upgrade "$version" 9
	exits "$expected" "version $version, with $unit $state"
done 4<<'END'
1 0.1.0 ployz.target active
1 0.4.0+git9.1a2b3c4d ployz.target active
1 0.4.0 ployz-meshd active
1 0.4.0 ployz-store activating
0 0.4.0 ployz-store failed
0 0.1.0 nothing active
0 0.5.0 ployz.target active
0 0.5.0~debian13 ployz.target active
0 0.10.0 ployz.target active
END
run env ACTIVE=ployz.target sh "$work/preinst" upgrade 0.4.0 9
like "$(echo "$err" | grep '^E:' | xargs)" 'version 0.4.0.*ployzctl upgrade run.*systemctl stop ployz.target' 'the refusal has both ways'
echo '7 ployz-store.service stop running' >"$work/jobs"
ok 'it waits for a unit that is being stopped' env ACTIVE=ployz-store STATE=deactivating sh "$work/preinst" upgrade 0.4.0 9
rm -f "$work/stopped"
is "$(sed -n 's/^OLDEST=//p' debian/ployz.preinst)" \
	"$(sed -n 's/^#define UPGRADE_PATH_OLDEST "\(.*\)"/\1/p' ployzctl/client/quorum/upgrade-path.h)" 'ployzctl has the same limit'

# unwind VARIABLE=VALUE…: prints the exit code of postrm, the units that it starts, and the folders of the links.
unwind() {
	: >"$work/started"
	find "$work" -type l -delete
	env "$@" sh "$work/postrm" abort-upgrade 0.4.0 9 >/dev/null
	{ echo $? && cat "$work/started" && find "$work" -type l -xtype f -printf '%h\n' | sed 's,.*/,,' | sort; } | xargs
}

is "$(unwind ACTIVE=ployz.target)" 0 'nothing is restored that the old version lacks'
touch "$work/usr/lib/ployz/certd" "$work/usr/lib/ployz/timerd" "$work/usr/share/ployz/banner.conf" "$work/usr/share/ployz/needrestart.conf"
UNITS='ployz-certd.service ployz-timerd.service' LINKS='conf.d ployz-nats.service.d ployz-store.service.d'
is "$(unwind ACTIVE=ployz.target)" "0 $UNITS $LINKS" 'the daemons and the links are restored'
is "$(unwind ACTIVE=ployz.target FAILS=yes)" "0 $UNITS $LINKS" 'a daemon that does not start leaves the package whole'
is "$(unwind ACTIVE=nothing)" "0 $LINKS" 'a stopped machine stays stopped'
is "$(unwind ACTIVE=nothing SYSTEMD=252)" '0 conf.d' 'systemd 252 gets no filter'
rm "$work/etc/needrestart/conf.d/ployz.conf" && : >"$work/etc/needrestart/conf.d/ployz.conf"
is "$(unwind ACTIVE=nothing SYSTEMD=252)" 0 "an administrator's file is kept"
done_testing
