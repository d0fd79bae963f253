#!/bin/sh
# test: long, 113 s; needs: clients package
# Injects faults into the installed package. `ployzctl doctor` reports each one within 5 s with its remedy, `ployzctl
# status` and `systemctl status` agree, and no problem is left after the remedy. FAULTS_ONLY=REGEX selects rows by name.
#
# Two faults cannot be produced with the real components. The kernel has one wall clock, so meshd gets its own from
# libfaketime. Debian has no Docker that is too old, so a server gives the answer of Docker 19.03 at the engine's
# socket.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

LIMIT_MS=5000
planted=0 named=0 cured=0

now_ms() {
	awk '{ printf "%.0f\n", $1 * 1000 }' /proc/uptime
}
# there COMMANDS: runs the commands on the machine, with the functions of tests/hosts/lab/faults.sh.
there() {
	on "$machine" sh -ec ". /root/faults.sh; $1" </dev/null
}
# One line for each problem: WHAT; NEXT STEP.
doctor() {
	on "$machine" ployzctl doctor >"$work/doctor" 2>&1
	doctor_code=$?
	perl -0pe 's/\n  since .*//g; s/\n  next +/; /g' "$work/doctor" >"$work/problems"
	return "$doctor_code"
}
doctor_names() {
	! doctor && grep -E -m 1 "$1" "$work/problems" >"$work/named"
}
status_names() {
	! on "$machine" ployzctl status >"$work/status" 2>&1 && grep -E "$1" "$work/status"
}
unit_names() {
	on "$machine" systemctl status --full --lines=0 "ployz-$1" | grep -E "Status: \"problem: .*$2"
}
is_well() {
	doctor && ! unit_names '*d.service' '' && there serves
}

check_named() {
	began=$(now_ms)
	within 10 doctor_names "$3"
	found=$? took=$(($(now_ms) - began))
	if [ "$found" -ne 0 ] || [ "$took" -gt "$LIMIT_MS" ]; then
		fail "$1: named within 5 s" "after $took ms: $(cat "$work/problems")"
		return
	fi
	pass "$1: named after $took ms"
	diag "$(cat "$work/named")"
	[ "$2" = - ] || ok "$1: systemctl status agrees" within 2 unit_names "$2" "$3" || return
	ok "$1: status agrees" status_names "$3"
}

# The first command between backquotes in the next step.
printed_cure() {
	sed -n 's/^[^;]*; [^`]*`\([^`]*\)`.*/\1/p' "$work/named"
}

# fault NAME DAEMON PLANT REGEX [CURE]: DAEMON is `-` if ployzctl finds the fault itself. REGEX matches the problem
# and its next step. Without CURE, the command that doctor has printed is run.
fault() {
	echo "$1" | grep -Eq "${FAULTS_ONLY-}" || return 0
	there "$3" >"$work/out" 2>&1 || bail "cannot plant '$1': $(cat "$work/out")"
	planted=$((planted + 1))
	! check_named "$1" "$2" "$4" || named=$((named + 1))
	if there "${5-$(printed_cure)}" >"$work/out" 2>&1 && within 60 is_well; then
		pass "$1: cured"
		cured=$((cured + 1))
	else
		fail "$1: cured" "$(cat "$work/out" "$work/problems")"
		lab_explain "$machine"
		finish
	fi
}

# A row that the short form omits.
slow() {
	[ "${FAULTS-}" != whole ] || "$@"
}

finish() {
	lab_count faults_planted "$planted"
	lab_count named "$named"
	lab_count cured "$cured"
	done_testing
}

# prepare MACHINE ENGINE: creates a one-machine cluster with one service.
prepare() {
	machine=$1
	lab_machine "$1" "$2"
	home=$(lab_root "$1")/root
	cp tests/hosts/lab/faults.sh "$home"
	cp "$BUILD"/nats/2.9*/nats-server "$home/nats-server.old" || bail 'no old nats-server: tests/setup/nats-servers'
	# The kernel counts inotify instances by user id, across all machines.
	on "$1" useradd --system --user-group --uid $((30000 + $$ % 30000)) ployz-meshd 2>"$work/out" || bail "$(cat "$work/out")"
	lab_install "$1"
	lab_image "$1"
	there set_up >"$work/out" 2>&1 || bail "cannot set up $1: $(cat "$work/out")"
	ok "$2: no problem at first" within 30 is_well || { diag "$(cat "$work/problems")"; finish; }
}

# Deploys with all processors busy. The journal also has the problems that no run of doctor has seen.
check_busy() {
	start "$work/busy.log" there busy
	: >"$work/false"
	while alive "$started"; do
		doctor || cat "$work/problems" >>"$work/false"
	done
	wait "$started"
	is "$?" 0 'deploys on a busy machine' || diag "$(cat "$work/busy.log")"
	is "$(sort -u "$work/false")" '' 'raise no problem'
	unlike "$(on "$machine" journalctl -u 'ployz-*')" 'resolved: ' 'not even for a moment'
}

lab_begin
prepare m1 docker
check_busy

# --- ports
fault 'port 53 taken' dnsd 'instead_of dnsd stranger udp 53' \
	'containers cannot resolve names: .*:53: another process is using this port; find the process' 'dismiss'
fault 'port 80 taken' routed 'instead_of gateway.socket stranger tcp 80' \
	'a program running as user nobody is listening on port 80, .*; stop that program' 'dismiss'
fault 'port of a route taken' routed 'take_route_port' \
	'route tcp/7000 of shop/web not served .*Address already in use; .*free the port' 'dismiss'
fault 'stranger on the port of the bus' - 'systemctl stop ployz-nats; stranger tcp 422' \
	'in use by another program, running as user nobody.*; stop that program' 'dismiss; systemctl start ployz-nats'

# --- programs
fault 'HAProxy frozen' routed 'signal STOP ployz-gateway' \
	'HAProxy does not answer .*; run .systemctl restart ployz-gateway' 'no_route_is_served; systemctl restart ployz-gateway'
fault 'gateway stopped' routed 'systemctl stop ployz-gateway.socket ployz-gateway' \
	'HAProxy does not answer .*; run .systemctl restart ployz-gateway' 'no_route_is_served; systemctl restart ployz-gateway'
fault 'HAProxy removed' - 'hide /usr/sbin/haproxy' \
	'cannot run haproxy: it is not installed; install HAProxy' 'restore /usr/sbin/haproxy'
fault 'target disabled' - 'systemctl disable ployz.target' 'ployz.target disabled: .*; run'
fault 'daemon stopped' - 'systemctl stop ployz-placerd' 'placerd of machine m1 unreachable: not running; run'
slow fault 'daemon frozen' - 'signal STOP ployz-leased' 'leased of machine m1 unreachable: does not answer; run'
fault 'daemon cannot start' - 'configure "dns-listen = 192.0.2.1:53"; systemctl restart --no-block ployz-dnsd' \
	'dnsd of machine m1 cannot start: .*no such address; set dns-listen to a local address' 'restore $CONFIG'
slow fault 'bus stopped' - 'systemctl stop ployz-nats' \
	'cannot connect to the bus .*refused; start nats-server .ployz-nats' 'systemctl start ployz-nats'
slow fault 'bus frozen' - 'signal STOP ployz-nats' \
	'cannot connect to the bus .*timed out; restart nats-server .ployz-nats' 'systemctl restart ployz-nats'
fault 'store stopped' - 'systemctl stop ployz-store' 'store unreachable: .*; .*restart ployz-store'
slow fault 'store frozen' - 'signal STOP ployz-store' 'store unreachable: .*; .*restart ployz-store'
fault 'server too old' - 'hide /usr/lib/ployz/nats/nats-server; cp /root/nats-server.old /usr/lib/ployz/nats/nats-server' \
	'version 2\.9.* is too old.*; install nats-server 2\.10' 'restore /usr/lib/ployz/nats/nats-server'

# --- the engine
fault 'engine frozen' agentd 'signal STOP docker' \
	'container engine .* does not answer: .*; .*resume its process' 'signal CONT docker'
fault 'engine absent' agentd 'systemctl stop docker.socket docker' 'cannot reach the container engine .*; run'
fault 'engine too old' agentd 'systemctl stop docker.socket docker; old_engine' \
	'container engine .* not supported: .*1\.40, .*; install Docker 20\.10' 'dismiss; systemctl start docker'
slow fault 'socket of the engine closed' agentd 'chmod 600 /run/docker.sock' \
	'cannot reach the container engine .*: Permission denied; run'
fault 'container removed' - 'docker rm -f $(web)' \
	'instance shop.web.*: its container (was removed|does not exist|no longer exists).*`ployzctl restart shop/web`'
fault 'container paused' agentd 'docker pause $(web)' 'container shop.web.* paused; run'
fault 'image gone' agentd 'docker save -o /root/image plt/svc:1; docker rmi -f plt/svc:1' \
	'image .*plt/svc:1 missing .*; pull or rebuild the image' 'docker load -i /root/image'
slow fault 'image gone while agentd is stopped' agentd \
	'docker save -o /root/image plt/svc:1; instead_of agentd docker rmi -f plt/svc:1' \
	'image .*plt/svc:1 missing .*; pull or rebuild the image' 'docker load -i /root/image'

# --- the network
slow fault 'bridge down' agentd 'ip link set ployz0 down' 'bridge ployz0 down: .*; run'
slow fault 'bridge without address' agentd 'ip address flush dev ployz0' 'bridge ployz0 has lost its address: .*; run'
fault 'bridge removed' agentd 'ip link del ployz0' 'bridge ployz0 missing: .*; run'
fault 'network replaced' agentd 'replace_network' \
	'network ployz, which has subnet 10.77.0.0/24 .*; remove the network' 'remove_network'
fault 'firewall flushed' agentd 'nft flush ruleset' 'firewall rules of the container engine flushed: .*; run'
slow fault 'masquerading flushed while agentd is stopped' agentd \
	'await grep POSTROUTING /var/lib/ployz/agentd/seen-chains; instead_of agentd iptables -t nat -F POSTROUTING' \
	'firewall rules of the container engine flushed: .*; run'
fault 'forwarding off' agentd 'sysctl -w net.ipv4.ip_forward=0' 'IP forwarding off: .*; run'
slow fault 'forwarding off on the bridge' agentd 'sysctl -w net.ipv4.conf.ployz0.forwarding=0' \
	'IP forwarding off on ployz0: .*; run'
slow fault 'WireGuard stopped' meshd 'systemctl stop ployz-wireguard' 'ployz-mesh.*; .*wireguard' 'systemctl start ployz-wireguard'

# --- files
fault 'configuration unreadable' routed 'chmod 600 $CONFIG' 'cannot read /etc/ployz/ployz.conf: Permission denied; run'
fault 'configuration invalid' routed 'configure "pool = many"' 'ployz.conf:[0-9]+: .*pool.*; correct that file' 'restore $CONFIG'
# Not store.json, which meshd replaces within 10 s after each new entry, and so repairs.
fault 'state file unreadable' meshd 'chmod 0 /var/lib/ployz/meshd/facts.json' 'cannot read .*facts.json: Permission denied; run'
fault 'state directory of another user' dnsd 'chown root /var/lib/ployz/dnsd' 'cannot write to /var/lib/ployz/dnsd: .*; run'
fault 'data of the store open to all' - 'chmod 777 /var/lib/ployz/store' '/var/lib/ployz/store accessible to other users: .*; run'
fault 'key unreadable' - 'chmod 0 $KEYS/wireguard.key' 'wireguard.key not accessible: .*; run'
fault 'key readable by all' - 'chmod 644 $KEYS/agentd.conf' 'agentd.conf accessible to other users: .*; run'
fault 'key of another user' - 'chown nobody $KEYS/leased.conf' 'leased.conf not owned by user root; run'
fault 'key missing' - 'hide $KEYS/wireguard.key' 'cannot read .*wireguard.key: .*; restore it' 'restore $KEYS/wireguard.key'

# --- disks, limits and the clock
# One user of a disk stands for all.
USERS='(the store|agentd|the container engine)'
fault 'disk nearly full' meshd 'fill 8' 'the disk used by '"$USERS"' is nearly full .*; free up space' 'rm $FILLING'
fault 'disk full' meshd 'fill 0' 'the disk used by '"$USERS"' is full .*; free up space' 'rm $FILLING'
fault 'no free inode' agentd 'use_inodes' 'the disk used by '"$USERS"' has no free inodes .*; free up space' 'rm -r $FILLING'
# Without a descriptor a daemon cannot notify systemd.
fault 'limit of open files reached' - 'limit_files placerd 8' \
	'placerd is at or near its limit of 8 open files; raise LimitNOFILE=' 'limit_files placerd 1024'
fault 'limit of inotify reached' meshd 'use_inotify ployz-meshd' \
	'user ployz-meshd has reached the limit on inotify instances; stop the program' 'dismiss'
${CC:-cc} -D_GNU_SOURCE -shared -fPIC -O2 -o "$(lab_root m1)/usr/local/lib/before-faketime.so" tests/lib/before-faketime.c ||
	bail 'cannot build before-faketime.so'
cp /usr/lib/*/faketime/libfaketimeMT.so.1 "$(lab_root m1)/usr/local/lib" || bail 'libfaketime is not installed'
fault 'clock jumped' meshd 'own_clock meshd; set_clock +3600' 'the clock has jumped forward by 3600 s; set the clock' 'set_clock +0'
fault 'clock differs' - 'set_clock -7200; systemctl restart ployz-meshd' \
	'the clock of machine m1 is .* behind .*; set the clock' 'set_clock +0; systemctl restart ployz-meshd'
is "$(lab_failed m1)" '' 'no unit has failed'
[ "${FAULTS-}" = whole ] || finish

# --- what differs with Podman
lab_remove m1
prepare m2 podman
check_busy
fault 'Podman frozen' agentd 'signal STOP --kill-who=main ployz-podman' \
	'container engine .* does not answer: .*; .*resume its process' 'signal CONT --kill-who=main ployz-podman'
fault 'Podman absent' agentd 'systemctl stop ployz-podman.socket ployz-podman' 'cannot reach the container engine .*; run'
fault 'Podman: image gone' agentd 'podman save -o /root/image plt/svc:1; podman untag plt/svc:1' \
	'image .*plt/svc:1 missing .*; pull or rebuild the image' 'podman load -i /root/image'
fault 'Podman: firewall flushed' agentd 'nft flush ruleset' 'firewall rules of the container engine flushed: .*; run'
fault 'Podman: bridge removed' agentd 'ip link del ployz0' 'bridge ployz0 missing: .*; run'
fault 'Podman: network replaced' agentd 'replace_network' \
	'network ployz, which has subnet 10.77.0.0/24 .*; remove the network' 'remove_network'
is "$(lab_failed m2)" '' 'no unit has failed'
finish
