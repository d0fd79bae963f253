#!/bin/sh
# test: gate, 21 s
# Checks that the units of all daemons have the same dependencies, credentials, watchdog and restrictions.
. tests/lib/tap.sh
. tests/lib/fixture.sh

programs="meshd leased placerd routed dnsd agentd certd timerd"

# has UNIT LINE: whether a whole line of the unit matches the extended regular expression.
has() {
	grep -Exq "$2" "$1"
}

for name in $programs; do
	unit=$(find "$name" -name "ployz-$name.service")
	missing=
	for line in "Documentation=man:$name\\(8\\)" 'Wants=ployz-prepare\.service ployz-nats\.service.*' \
		'After=ployz-prepare\.service ployz-nats\.service.*' 'PartOf=ployz\.target' 'Type=notify' 'WatchdogSec=30' \
		"LoadCredential=$name\\.conf:/etc/ployz/credentials/$name\\.conf" \
		'LoadCredential=machine:/etc/ployz/credentials/machine' \
		"ExecStart=/usr/lib/ployz/$name --credentials=\\\$\\{CREDENTIALS_DIRECTORY\\}.*" 'Restart=always' \
		"User=ployz-$name" "StateDirectory=ployz/$name" 'CapabilityBoundingSet=.*' 'NoNewPrivileges=yes' \
		'MemoryDenyWriteExecute=yes' 'ProtectSystem=strict' 'PrivateTmp=yes' 'SystemCallFilter=@system-service'; do
		has "$unit" "$line" || missing="$missing
$line"
	done
	is "$missing" '' "$unit"
	ok "$unit: its user comes with it" grep -q "^u ployz-$name " meshd/units/ployz.sysusers
	ok "$unit: it is started again however often it ends" has "$unit" 'StartLimitIntervalSec=0'
	like "$(cat meshd/units/ployz.target)" "ployz-$name\\.service" "$unit: the target starts it"
done
is "$(sed -n 's/^Documentation=//p' ./*/ployz*.service ./*/units/ployz*.service | tr ' ' '\n' | sed -n 's/^man:\([a-z-]*\)(8)$/\1/p' | sort -u |
	while read -r page; do [ -e "man/$page.8" ] || echo "$page"; done)" '' 'their pages are there'
is "$(sed -n 's/^User=//p' ./*/ployz*.service ./*/units/ployz*.service | sort | uniq -d | tr '\n' ' ')" 'ployz-%i ployz-agentd ployz-certd ployz-meshd ployz-routed ' \
	"no user has two units, but those that prepare the packet filter and the gateway's files, run the mesh, and signal a server"
is "$(grep -L '^User=' ./*/ployz*.service ./*/units/ployz*.service | sort | xargs)" './agentd/ployz-podman.service ./meshd/units/ployz-logins.service ./meshd/units/ployz-prepare.service ./meshd/units/ployz-shutdown.service ./ployz-volume/ployz-volume@.service' \
	'only the engine, the helper for volumes and what prepares the credentials or a shutdown run as root'
is "$(grep -l -d skip '^.Install' ./*/ployz[-.]* ./*/units/ployz[-.]*)" ./meshd/units/ployz.target 'only the target can be enabled'

for prefix in /usr /usr/local; do
	root=$work/root${prefix##*/}
	ok "make install PREFIX=$prefix" make -s -o all -o "$BUILD/bin/ployzctl" install BUILD="$BUILD" DESTDIR="$root" PREFIX=$prefix
	is "$(sed -n '/^ExecSearchPath/d; s,^Exec[A-Za-z]*=\([^ ]*/ployz/[^ ]*\).*,\1,p' "$root$prefix"/lib/systemd/system/*.service | sort -u)" \
		"$(find "$root" -path '*/lib/ployz/*' ! -name open-store -printf '/%P\n' | sort)" 'the units run the programs that it installs'
	ok 'and run-server finds open-store beside itself' test -x "$root$prefix/lib/ployz/open-store"
done
done_testing
