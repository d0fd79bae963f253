#!/bin/sh
# test: long, 103 s; needs: clients package previous-package
# Tests the package on one machine, from installation to purge. The machine serves examples/hello.yaml through an
# upgrade, and again after killed processes, a reboot and power failures. No unit may fail at any step.
#
# LAB_JOURNAL names a file that gets the journal up to the first fault.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

ENGINE=${LAB_ENGINE:-docker}
EXAMPLES=/usr/share/doc/ployz/examples
DAEMONS='meshd leased placerd routed dnsd agentd certd timerd'
SERVERS='wireguard nats store gateway'
FAILPOINTS=/var/lib/ployz/leased/failpoints

greeting=Hello # of the committed revision

serves() {
	[ "$(on m1 curl -s -m 5 -H 'Host: hello.localhost' http://10.9.0.1/ | cut -d ' ' -f 1 | xargs)" = "$greeting Greetings" ]
}

# pids UNIT…: their main processes.
pids() {
	for name; do
		on m1 systemctl show --property=MainPID --value "ployz-$name.service"
	done
}

# replaced UNIT PID
replaced() {
	on m1 systemctl is-active "ployz-$1.service" && [ "$(pids "$1")" != "$2" ]
}

containers() {
	on m1 "$ENGINE" ps --quiet "$@" | sort
}

none_failed() {
	is "$(lab_failed m1)" '' "$1: no unit has failed"
}

is_well() {
	ok "$1: port 80 serves the example" within 90 serves || lab_explain m1
	ok "$1: status has no problem" within 60 on m1 ployzctl status || diag "$(on m1 ployzctl status 2>&1)"
	none_failed "$1"
}

# Lists the traces, other than files, that the package or its programs could leave on the machine.
runtime_state() {
	containers --all
	on m1 "$ENGINE" network ls --format '{{.Name}}'
	on m1 sh -c 'ls /sys/class/net; ip route; nft list ruleset 2>&1 | grep -i -e ployz -e "10\.101\."
		ps -e -o user:32= | grep ployz; systemctl list-units --plain --no-legend "ployz*"'
}

stored_state() {
	on m1 sh -c 'cut -d : -f 1 /etc/passwd /etc/group | sort; find /etc /run /usr /var -xdev -iname "*ployz*"
		grep -i ployz /var/cache/debconf/config.dat'
}

enabled_units() {
	on m1 sh -c 'find /etc/systemd/system/*.wants -type l -printf "%f\n"' | sort -u
}

# apt NAME ARGUMENT…
apt() {
	apt_name=$1
	shift
	run lab_apt m1 "$@"
	exits 0 "$apt_name" || bail 'apt-get has failed'
	none_failed "$apt_name"
}

set_up() {
	ok "$1: init" on m1 ployzctl init test || bail 'init has failed'
	ok "$1: the image is built" on m1 $EXAMPLES/image
	ok "$1: the example is deployed" on m1 ployzctl deploy -f $EXAMPLES/hello.yaml
	greeting=Hello
	is_well "$1"
}

# revise GREETING: writes /srv/hello.yaml.
revise() {
	sed "s/SAY: Hello/SAY: $1/" examples/hello.yaml >"$(lab_root m1)/srv/hello.yaml"
}

lab_begin
lab_machine m1 "$ENGINE"
on m1 useradd alice
clean_runtime=$(runtime_state)
clean_stored=$(stored_state)

# --- the package of the previous commit, and the upgrade

set -- "$BUILD/deb/12"/previous/ployz_*.deb
if [ ! -e "$1" ]; then
	skip 'the upgrade is from the commit before' 'that commit has no package here: this one is installed twice'
	set -- "$lab/ployz.deb"
fi
cp "$1" "$(lab_root m1)/root/previous.deb"
apt install install /root/previous.deb
set_up install

cat >"$(lab_root m1)/root/ask" <<'END'
until [ -e /run/enough ]; do
	curl -sS -m 20 -H 'Host: hello.localhost' http://10.9.0.1/ 2>&1 | sed 's/ from .*//' | paste -s -d ' '
done
END
# shellcheck disable=SC2086 # lists of names
servers=$(pids $SERVERS; containers) daemons=$(pids $DAEMONS)
permitted() {
	on m1 grep '^[[:space:]]*"' /run/ployz/store/store.conf | sort -u
}
permissions=$(permitted) store=$(pids store) store_starts=2
start "$work/answers" on m1 sh /root/ask
within 30 test -s "$work/answers"
apt upgrade install --reinstall $LAB_DEB
is_well upgrade
on m1 touch /run/enough
wait $started
is "$(sort -u "$work/answers")" 'Hello Greetings' "upgrade: each of $(grep -c '' "$work/answers") requests was answered by both services"
# shellcheck disable=SC2086
is "$(pids $DAEMONS | grep -xF "$daemons")" '' 'upgrade: every daemon was restarted'
if [ "$(permitted)" != "$permissions" ]; then
	isnt "$(pids store)" "$store" 'upgrade: the store was restarted for the new permissions of the leaf links'
	servers=$(echo "$servers" | sed "s/^$store\$/$(pids store)/") store_starts=3
fi
# shellcheck disable=SC2086
is "$(pids $SERVERS; containers)" "$servers" 'upgrade: the servers and containers were not'

# --- a reboot, and group ployz

began=$(uptime_s)
ok 'reboot' lab_reboot m1 || bail 'the machine does not boot'
ok "reboot: it does not wait for systemd's timeout of 90 s" test $(($(uptime_s) - began)) -lt 90
is_well reboot

revise Welcome
run on m1 runuser -u alice ployzctl status
like "$code $err" '^[1-9].*members of group ployz' 'a user outside group ployz is refused'
on m1 usermod --append --groups ployz alice
ok 'a member gets the status' on m1 runuser -u alice ployzctl status
ok 'and deploys' on m1 runuser -u alice -- ployzctl deploy -f /srv/hello.yaml
greeting=Welcome
is_well 'second deploy'
is "$(on m1 sh -c 'runuser -u alice -- find /etc/ployz/credentials/* -readable -printf "%f " -writable -print')" \
	'machine operator.conf ' 'a member can read no credentials of the daemons, and write none'

journal=${LAB_JOURNAL:-$work/journal}
on m1 journalctl --no-hostname --output=short-monotonic --unit='ployz*' >"$journal"
is "$(grep -c 'ployz-store.* Version: ' "$journal")" $store_starts 'the journal has every start of the store'
is "$(on m1 journalctl --quiet --priority=warning --unit='ployz*')" '' 'it has no warning'
# nats-server cannot notify systemd, so its clients may start before it listens.
early='leafnode .*\(attempt 1\)|cannot connect to the bus .*refused; retrying|cannot load the zone: .*; serving the stored view'
is "$(grep -E 'cannot |not required|\[ERR\]' "$journal" | grep -Ev "$early")" '' 'no failure at a lower priority'
[ "$LAB_RELEASE" = 12 ] || is "$(grep JETSTREAM "$journal")" '' 'and no banner'

# --- a stop, and killed processes

ok 'the units are stopped' on m1 systemctl stop ployz.target 'ployz-*.service'
none_failed stop
[ "$ENGINE" != docker ] || on m1 systemctl disable --quiet --now docker.socket docker.service
ok 'the target is started while the engine is stopped' on m1 systemctl start ployz.target
is_well start

[ "$ENGINE" != podman ] || SERVERS="$SERVERS podman"
for unit in $SERVERS $DAEMONS; do
	pid=$(pids "$unit")
	[ "$pid" -gt 0 ] || bail "$unit does not run"
	on m1 kill -KILL "$pid"
	ok "$unit is killed and started again" within 60 replaced "$unit" "$pid" || lab_explain m1
	[ "${FAULTS-}" != whole ] || is_well "$unit killed"
done
is_well 'all killed'

# --- power failures in a deploy

# A socket-activated engine becomes ready later than the units.
has_adopted() {
	on m1 journalctl --boot --unit=ployz-agentd.service | grep 'controlling [0-9]* instances'
}

# power_failure PHASE old|new: cuts the power before this phase, and checks that the given revision is served
# afterwards.
power_failure() {
	revise "Before-$1"
	on m1 touch "$FAILPOINTS/hello.$1"
	start "$work/deploy" on m1 ployzctl deploy -f /srv/hello.yaml
	ok "a deploy reaches phase $1" within 90 grep -q "waiting before phase $1" "$work/deploy" || diag "$(cat "$work/deploy")"
	lab_kill m1 && rm "$(lab_root m1)$FAILPOINTS/hello.$1" && lab_boot m1 || bail 'the machine does not boot'
	[ "$2" = old ] || greeting=Before-$1
	ok "power failure before $1: the $2 revision is served" within 90 serves || lab_explain m1
	ok "power failure before $1: all units start" on m1 systemctl is-system-running --wait
	ok "power failure before $1: agentd has the containers" within 60 has_adopted
	ok "power failure before $1: the deploy is repeated" on m1 ployzctl deploy -f /srv/hello.yaml
	greeting=Before-$1
	is_well "power failure before $1"
	is "$(containers --all | grep -c '')" 4 "power failure before $1: no other container is left"
}

dropin=$(lab_root m1)/etc/systemd/system/ployz-leased.service.d
mkdir -m 755 "$dropin" "$(lab_root m1)$FAILPOINTS"
printf '[Service]\nEnvironment=PLOYZ_FAILPOINT=%s\n' $FAILPOINTS >"$dropin/failpoints.conf"
on m1 sh -c 'systemctl daemon-reload && systemctl restart ployz-leased.service'
power_failure commit old
if [ "${FAULTS-}" = whole ]; then
	power_failure start old
	power_failure confirm new
fi
rm -r "$dropin"
on m1 systemctl daemon-reload

# --- remove and purge

if [ "${FAULTS-}" = whole ]; then
	before=$(containers)
	echo 'ployz ployz/remove-containers boolean false' | on m1 debconf-set-selections
	apt 'remove, keeping the containers' remove ployz
	is "$(containers)" "$before" 'the containers still run'
	apt 'install after remove' install $LAB_DEB
	is_well 'install after remove'
fi

# The question is asked on a terminal.
run on m1 sh -c 'echo yes | DEBIAN_FRONTEND=teletype script -qec "dpkg --remove ployz" /dev/null'
exits 0 remove
like "$out" 'Remove the containers that Ployz has started' 'remove: asks about the containers'
is "$(runtime_state)" "$clean_runtime" 'remove: no container, network, link, rule, process or unit is left'
ok 'remove: the identity and the store are kept' on m1 ls /etc/ployz/credentials/machine /var/lib/ployz/store/jetstream
apt purge purge ployz
is "$(stored_state)" "$clean_stored" 'purge: no user, group or file is left'
is "$(on m1 systemctl is-enabled haproxy nats-server | xargs)" 'enabled enabled' "the administrator's servers are still enabled"

# --- an installation that also installs the servers

apt 'purge of the servers' purge haproxy nats-server
before=$(enabled_units)
# shellcheck disable=SC2046 # a list of files
apt 'install with dependencies' install $LAB_DEB $(on m1 find /root/servers -name 'haproxy*.deb')
like "$out$err" 'disabled haproxy.service' 'it prints what it has disabled'
like "$out$err" "uses the package's nats-server 2\." '  and which nats-server it uses'
is "$(enabled_units)" "$before" 'it enables no unit'
is "$(on m1 ps -C haproxy,nats-server -o comm=)" '' 'and leaves no server running'
if [ "${FAULTS-}" = whole ]; then
	set_up 'install after purge'
	is "$(enabled_units | grep -vxF "$before")" ployz.target 'init enables only the target'
fi
apt 'purge in one step' purge ployz
is "$(runtime_state; stored_state)" "$clean_runtime
$clean_stored" 'purge in one step: nothing is left'

if [ "${FAULTS-}" = whole ]; then
	apt 'second purge of HAProxy' purge haproxy
	printf '[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n' \
		>"$(lab_root m1)/etc/systemd/system/haproxy.service"
	on m1 systemctl --quiet enable --now haproxy
	# shellcheck disable=SC2046 # a list of files
	apt 'install beside a server that has no package' install $LAB_DEB $(on m1 find /root/servers -name 'haproxy*.deb')
	ok 'it is still enabled, and runs' on m1 sh -c 'systemctl is-enabled haproxy && systemctl is-active haproxy'
fi
done_testing
