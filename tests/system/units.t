#!/bin/sh
# The installed system, as an operator sets it up: every unit runs in a machine with its own systemd, keeps running when
# its processes are killed, when the machine reboots and when strangers are on it, and may do no more than it has to.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/machine.sh

running='wireguard nats store meshd leased placerd routed dnsd agentd gateway'
EXPOSURE_MAX=2.0

machine_is_possible || skip_all "$machine_reason"
command -v wireguard-go >/dev/null || skip_all 'wireguard-go is not installed'
[ -e /dev/net/tun ] || skip_all 'there is no /dev/net/tun'
tests/setup/machine -l "$BUILD/setup.log" "$BUILD/machine" "$BUILD"/bin/* || bail 'no tree for the machine'
machine_make "$BUILD/machine"
make -s install BUILD="$BUILD" DESTDIR="$machine_disk/root" >"$work/install.log" 2>&1 || bail "$(cat "$work/install.log")"
# The tree's own may be too old.
cp "$(command -v nats-server)" "$machine_disk/root/usr/sbin/nats-server"
cp "$(command -v wireguard-go)" "$machine_disk/root/usr/bin/wireguard-go"
cp tests/system/attempts "$machine_disk/root/usr/lib/ployz/attempts"
machine_boot || bail "the machine does not boot: $(tail -n 20 "$machine_disk/console")"

pid_of() {
	machine systemctl show --property=MainPID --value "ployz-$1.service"
}

journal() {
	machine journalctl --no-pager --output=cat -u "ployz-$1.service" | grep -Eq "$2"
}

# What an investigator looks at first.
explain() {
	diag "$(machine systemctl list-units --all --plain --no-legend 'ployz*')"
	diag "$(machine journalctl --no-pager --output=short-monotonic -n 40 -u 'ployz*')"
}

# PROGRAM'S-USER UNIT, for each process.
users() {
	machine ps -e -o user:32= -o unit:64= | sed -n 's/ *ployz-\([^ ]*\)\.service *$/ \1/p' | sort -u
}

failed_units() {
	machine systemctl list-units --failed --plain --no-legend
}

all_run() {
	for unit in $running; do
		[ "$(machine systemctl is-active "ployz-$unit.service")" = active ] || return 1
	done
}

has_mesh() {
	machine ip -6 addr show dev ployz-mesh scope global | grep -q 'inet6 fd'
}

is_healthy() {
	machine ployzctl status
}

sees_disks() {
	disks=$(machine ployzctl --json status | grep -o '"disks":.*')
	case $disks in *'"the store"'*'"the local bus"'*) ;; *) return 1 ;; esac
}

# Debian's own nats-server, which knows no passwords.
stranger_listens() {
	machine perl -MIO::Socket::INET -e 'exit !IO::Socket::INET->new(PeerAddr => "127.0.0.1:4222")'
}

connections_to_stranger() {
	machine ss --no-header --numeric --tcp state established '( dport = :4222 )'
}

serves() {
	[ "$(machine curl -s -m 5 -H 'Host: shop.test' http://127.0.0.1/ | head -n 1)" = web ]
}

# --- The first start, beside Debian's own nats-server. wireguard-go makes the mesh, also in a kernel that could.

ok "Debian's nats-server has its usual port" within 20 stranger_listens
run machine sh -c 'systemd-sysusers ployz.conf && umask 077 && ployzctl init test --wireguard userspace'
exits 0 'init, by an operator whose files are private'
is "$(machine stat -c %a /etc/ployz/ployz.conf) $(machine cat /etc/ployz/ployz.conf)" '644 wireguard = userspace' \
	'it writes the kind of the mesh'
is "$(machine stat -c %a /etc/ployz /etc/ployz/credentials | xargs)" '755 700' \
	'every daemon reads the configuration, only root the credentials'
run machine systemctl enable --now ployz.target
exits 0 'the target is enabled and started'
# At boot the service manager would leave out a unit of it.
is "$(machine systemd-analyze verify --man=no multi-user.target 2>&1 | grep cycle)" '' 'their order has no cycle'
ok 'every unit runs' within 60 all_run || explain
ok 'the machine has the device of the mesh' within 10 has_mesh || explain
ok 'the machine is healthy' within 60 is_healthy || explain
is "$(failed_units)" '' 'no unit has failed'
ok 'meshd sees the disks of both servers' within 30 sees_disks
is "$(users)" 'ployz-agentd agentd
ployz-dnsd dnsd
ployz-gateway gateway
ployz-leased leased
ployz-meshd meshd
ployz-meshd wireguard
ployz-nats nats
ployz-placerd placerd
ployz-routed routed
ployz-store store' 'each program runs as the user of its unit'
is "$(connections_to_stranger)" '' "none of them is connected to Debian's nats-server"

# --- A deploy.

ok 'the container engine runs' within 60 machine docker info
tar -c -C "$BUILD/tool" --transform 's,^,bin/,' testsvc | machine docker import - plt/svc:1 >"$work/import" 2>&1 ||
	diag "$(cat "$work/import")"
cat >"$machine_disk/root/root/shop.yaml" <<'END'
namespace: shop
services:
  web:
    image: plt/svc:1
    command: [/bin/testsvc, --name, web]
    ports: {http: {port: 8080}}
    routes:
      - http: {port: http, hosts: [shop.test]}
      - tcp: {port: http, listen: 7000}
    ready: {http: {port: http, path: /health}, interval: 200ms}
    stop_grace: 1s
END
gateway=$(pid_of gateway)
run machine ployzctl deploy -f /root/shop.yaml
exits 0 'a deploy' || explain
ok 'the gateway serves it' within 30 serves
ok 'also at a port of its own' within 20 machine curl -s -m 5 http://127.0.0.1:7000/
ok 'for which HAProxy was reloaded' journal routed 'HAProxy is reloaded'
is "$(pid_of gateway)" "$gateway" 'in its unit, by its master process'

# --- Processes that are killed.

# killed NAME: another process is in its place.
killed() {
	old=$(pid_of "$1")
	machine kill -KILL "$old"
	within 30 replaced "$1" "$old"
}
replaced() {
	new=$(pid_of "$1")
	[ "${new:-0}" != 0 ] && [ "$new" != "$2" ]
}
for unit in $running; do
	ok "$unit is killed and started again" killed "$unit" || explain
done
gateway=$(pid_of gateway)
ok "HAProxy's worker is killed" within 20 machine pkill -KILL --parent "$gateway"
ok 'and started again' within 30 replaced gateway "$gateway"
# More often than systemd permits by default.
often() {
	for _ in 1 2 3 4 5 6 7; do
		killed routed || return 1
	done
}
ok 'however often' often
ok 'all run again' within 60 all_run || explain
ok 'the machine is healthy again' within 60 is_healthy || explain
ok 'the gateway serves what it served' within 30 serves
is "$(failed_units)" '' 'no unit has failed'

# --- Another program has the gateway's port when it starts.

port_80_is_free() {
	! machine grep -q ':0050 .* 0A ' /proc/net/tcp
}
machine systemctl stop ployz.target
ok 'stopped' within 30 port_80_is_free
is "$(failed_units)" '' 'no unit has failed'
machine systemd-run --quiet --unit=squatter perl -MIO::Socket::INET -e '
	my $port = IO::Socket::INET->new(LocalPort => 80, Listen => 1, ReuseAddr => 1) or die "$!\n"; sleep 999'
ok 'another program has port 80' within 20 machine grep -q ':0050 .* 0A ' /proc/net/tcp
machine systemctl start --no-block ployz.target
ok 'its message has the next step' within 30 journal gateway-prepare 'cannot listen on \*:80: .*; stop the program'
machine systemctl stop squatter
ok 'all run when it has gone' within 60 all_run || explain
ok 'the gateway serves what it served' within 30 serves
is "$(failed_units)" '' 'no unit has failed'

# --- meshd has servers restarted and reloaded by the service manager.

store=$(pid_of store)
machine nsenter --target "$(pid_of meshd)" --mount \
	setpriv --reuid=ployz-meshd --regid="$(machine id -g ployz-meshd)" --clear-groups touch /run/ployz/restart/store
ok 'a restart that meshd requests from its unit' within 30 replaced store "$store"
machine sh -c 'echo "# an older one" >>/run/ployz/nats.conf && /usr/lib/ployz/meshd --prepare' 2>/dev/null
ok 'a reload after a change of the configuration' within 30 journal nats 'Reloaded'

cp "$BUILD/tool/bus" "$machine_disk/root/usr/lib/ployz/test-bus"
password=$(machine sed -n 's/^password = //p' /etc/ployz/credentials/meshd.conf)
member() { # member LIFE-CYCLE: the record of another machine
	machine /usr/lib/ployz/test-bus nats://127.0.0.1:422 "meshd:$password" append ployz.v1.intent.member.mother \
		"{\"id\":\"mother\",\"bus_key\":\"UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4\",\"life_cycle\":\"$1\"}" any
}
# The store was just restarted: its link to the local bus may not be there yet.
ok 'another machine is admitted' within 30 member joining
ok 'meshd writes its user into the configuration of the store' within 30 machine grep -q UDXU4 /run/ployz/store/store.conf
ok 'which is reloaded' within 30 journal store 'Reloaded'
ok 'and removed' within 30 member removed

# --- What each program may do, when it is somebody else's: its unit runs another program.

machine sh -c '
	for unit in /usr/lib/systemd/system/ployz-*.service; do
		name=${unit##*/ployz-}
		name=${name%.service}
		name=${name%@}
		sed -e "s/%i/nats/g" -e "/^\(Condition\|ExecCondition\|ExecStart\|Type\|Restart\|WatchdogSec\|Requires\|After\|Wants\|PartOf\|RemainAfterExit\)/d" \
			-e "s,^\[Service\],&\nType=oneshot\nStandardOutput=file:/run/attempts-$name\nExecStart=/usr/bin/sh /usr/lib/ployz/attempts $name," \
			"$unit" >"/run/systemd/system/attempts-$name.service"
	done
	systemctl daemon-reload
	cd /run/systemd/system && systemctl start attempts-*.service'
is "$(machine sh /usr/lib/ployz/attempts control | grep -v ^SUCCEEDED)" '' 'without its unit root succeeds in all that follows'
for unit in $running prepare mesh gateway-prepare filter reload restart; do
	attempts=0
	while IFS='|' read -r result what protection; do
		attempts=$((attempts + 1))
		if [ "$result" = refused ]; then
			pass "refused: $unit $what ($protection)"
		else
			fail "refused: $unit $what ($protection)"
		fi
	done <<-END
	$(machine cat "/run/attempts-$unit")
	END
	ok "$unit: everything was tried" [ "$attempts" -ge 10 ]
done
machine sh -c 'rm /run/systemd/system/attempts-*; systemctl daemon-reload; systemctl reset-failed "attempts-*"'

units=0
while read -r unit exposure; do
	units=$((units + 1))
	ok "$unit: exposure $exposure is at most $EXPOSURE_MAX" [ "$(echo "$exposure $EXPOSURE_MAX" |
		awk '{ print $1 <= $2 }')" = 1 ]
done <<END
$(machine sh -c 'for unit in /usr/lib/systemd/system/ployz-*.service; do
	unit=${unit##*/}
	case $unit in *@.service) unit=${unit%.service}nats.service ;; esac
	systemd-analyze security --no-pager "$unit" | sed -n "s/.*exposure level for \(.*\): \([0-9.]*\) .*/\1 \2/p"
done')
END
is "$units" "$(machine sh -c 'ls /usr/lib/systemd/system/ployz-*.service' | wc -l)" 'every unit has an exposure'

# --- A stranger in the place of the bus.

machine systemctl stop ployz-nats
run machine setpriv --reuid=nobody --regid=nogroup --clear-groups perl -MIO::Socket::INET -e '
	IO::Socket::INET->new(LocalAddr => "127.0.0.1:422", Listen => 1) or die "$!\n"'
like "$err" 'Permission denied' 'refused: a user listens at the port of the bus (reserved port)'
machine systemd-run --quiet --unit=stranger -p User=nobody -p AmbientCapabilities=CAP_NET_BIND_SERVICE \
	-p StandardOutput=file:/run/stranger perl -MIO::Socket::INET -e '
	my $port = IO::Socket::INET->new(LocalAddr => "127.0.0.1:422", Listen => 9, ReuseAddr => 1) or die "$!\n";
	$| = 1;
	while (my $client = $port->accept) {
		print $client "INFO {\"server_id\":\"N\",\"version\":\"2.10.27\",\"max_payload\":8388608}\r\n";
		print while <$client>;
	}'
ok 'a privileged stranger takes the port' within 20 machine grep -q ':01A6 .* 0A .* 65534 ' /proc/net/tcp
run machine ployzctl status
like "$err$out" 'a program of user nobody listens there' 'a client names it'
ok 'and so do the daemons' within 30 journal routed 'a program of user .* listens on port 422'
is "$(machine cat /run/stranger)" '' 'refused: it gets a password (owner of the socket)'
machine systemctl stop stranger
machine systemctl start ployz-nats
ok 'when it has gone, the machine is healthy again' within 60 is_healthy || explain

# --- A reboot.

# Here, not in `ok`: it finds out which process is the new init.
machine_reboot
is $? 0 'the machine reboots'
ok "Debian's nats-server has its usual port again" within 20 stranger_listens
# agentd waits for the engine, which takes long to start on a busy machine.
ok 'every unit runs without help' within 120 all_run || explain
ok 'the gateway serves what it served' within 30 serves || explain
ok 'the machine is healthy' within 60 is_healthy || explain
is "$(connections_to_stranger)" '' "no program is connected to Debian's nats-server"
machine sed -i 's/--name, web/--name, shop/' /root/shop.yaml
run machine ployzctl deploy -f /root/shop.yaml
exits 0 'another deploy' || explain
is "$(failed_units)" '' 'no unit has failed'
done_testing
