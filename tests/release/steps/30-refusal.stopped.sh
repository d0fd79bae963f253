# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# While the release runs, apt and `upgrade run` refuse this tree's package, and leave everything as it was.

# Prints the state of the package, the daemons that run, the links of postinst, and the processes that prerm does not stop.
installation() {
	on m1 dpkg-query --show --showformat '${Version} ${Status}\n' ployz
	on m1 systemctl list-units --state=running --plain --no-legend 'ployz*.service' | cut -d ' ' -f 1 | grep -v @
	on m1 find /etc /usr/lib/systemd -lname '/usr/share/ployz/*' | sort
	for name in store nats meshd agentd leased placerd routed dnsd gateway; do
		on m1 systemctl show --property=MainPID ployz-$name
	done
}

has_both_ways() { # has_both_ways NAME
	like "$(printf '%s\n' "$out" "$err" | tr '\n' ' ')" \
		'begins at 0\.5\.0.*`ployzctl upgrade run` from the client archive of 0\.5\.0.*`systemctl stop ployz.target`.*`systemctl start ployz.target`' "$1"
}

installed_before=$(installation)
run lab_apt m1 install "$LAB_DEB"
exits 100 'apt refuses the package while the release runs'
has_both_ways 'it prints both ways'
is "$(installation)" "$installed_before" 'the release is installed and runs as before'
ok 'apt has nothing to repair' lab_apt m1 check

run ctl m1 upgrade run --yes --package "$LAB_DEB" m1
exits 7 "the release's upgrade run fails"
has_both_ways 'it shows both ways too'

on m1 dpkg-deb --extract "$LAB_DEB" /root/new
run on m1 sh -c 'LD_LIBRARY_PATH=$(echo /root/new/usr/lib/*/ployz) /root/new/usr/bin/ployzctl upgrade run --yes --package "$1"' sh "$LAB_DEB"
exits 6 "this tree's upgrade run refuses the cluster"
has_both_ways 'it prints both ways as well'

is "$(installation)" "$installed_before" 'the release still runs as before'
is "$(packages)" 'old old old' 'every machine has the release'
ok_or_bail 'the cluster is healthy after the refusals' within 120 is_healthy
requests_check 'during the refusals'
