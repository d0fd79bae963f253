#!/bin/sh
# test: long, 88 s; needs: clients package times
# Tests the installed system under systemd, set up as an operator would. Every unit runs, recovers from killed
# processes, a reboot and conflicting programs, and has no more privileges than it needs.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

running='wireguard nats store meshd leased placerd routed dnsd agentd certd timerd gateway'
EXPOSURE_MAX=2.0
# ployz-volume must be root to read and create the files of every user.
VOLUME_EXPOSURE_MAX=4.0

lab_begin
lab_machine m1
lab_install m1
cp tests/hosts/units/attempts "$(lab_root m1)/usr/lib/ployz/attempts"

pid_of() {
	on m1 systemctl show --property=MainPID --value "ployz-$1.service"
}

journal() {
	on m1 journalctl --no-pager --output=cat -u "ployz-$1.service" | grep -Eq "$2"
}

# PROGRAM'S-USER UNIT, for each process.
users() {
	on m1 ps -e -o user:32= -o unit:64= | sed -n 's/ *ployz-\([^ ]*\)\.service *$/ \1/p' | sort -u
}

all_run() {
	for unit in $running; do
		[ "$(on m1 systemctl is-active "ployz-$unit.service")" = active ] || return 1
	done
}

has_mesh() {
	on m1 ip -6 addr show dev ployz-mesh scope global | grep -q 'inet6 fd'
}

is_healthy() {
	on m1 ployzctl status
}

sees_disks() {
	disks=$(on m1 ployzctl --json status | grep -o '"disks":.*')
	case $disks in *'"the store"'*'"the local bus"'*) ;; *) return 1 ;; esac
}

# Debian's own nats-server, which requires no password.
stranger_listens() {
	on m1 perl -MIO::Socket::INET -e 'exit !IO::Socket::INET->new(PeerAddr => "127.0.0.1:4222")'
}

connections_to_stranger() {
	on m1 ss --no-header --numeric --tcp state established '( dport = :4222 )'
}

serves() {
	[ "$(on m1 curl -s -m 5 -H 'Host: shop.test' http://127.0.0.1/ | head -n 1)" = web ]
}

# --- The first start, beside Debian's own nats-server. wireguard-go provides the mesh even if the kernel could.

ok "Debian's nats-server has its usual port" within 20 stranger_listens
run on m1 sh -c 'umask 077 && ployzctl init test --wireguard userspace'
exits 0 'init, by an operator whose files are private'
is "$(on m1 stat -c %a /etc/ployz/ployz.conf) $(on m1 grep wireguard /etc/ployz/ployz.conf)" '644 wireguard = userspace' \
	'it writes the kind of the mesh'
is "$(on m1 stat -c %a /etc/ployz /etc/ployz/credentials | xargs)" '755 710' \
	'every daemon reads the configuration, only root lists the credentials'
# With an ordering cycle, systemd would omit one of the units at boot.
is "$(on m1 systemd-analyze verify --man=no multi-user.target 2>&1 | grep cycle)" '' 'their order has no cycle'
ok 'every unit runs' within 60 all_run || lab_explain m1
ok 'the machine has the device of the mesh' within 30 has_mesh || lab_explain m1
ok 'the machine is healthy' within 60 is_healthy || lab_explain m1
is "$(lab_failed m1)" '' 'no unit has failed'
ok 'meshd sees the disks of both servers' within 30 sees_disks
is "$(users)" 'ployz-agentd agentd
ployz-certd certd
ployz-dnsd dnsd
ployz-gateway gateway
ployz-leased leased
ployz-meshd meshd
ployz-meshd wireguard
ployz-nats nats
ployz-placerd placerd
ployz-routed routed
ployz-store store
ployz-timerd timerd' 'each program runs as the user of its unit'
is "$(connections_to_stranger)" '' "none of them is connected to Debian's nats-server"

# --- A deploy.

lab_image m1
cat >"$(lab_root m1)/root/shop.yaml" <<'END'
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
run on m1 ployzctl deploy -f /root/shop.yaml
exits 0 'a deploy' || lab_explain m1
ok 'the gateway serves it' within 30 serves
ok 'also at a port of its own' within 20 on m1 curl -s -m 5 http://127.0.0.1:7000/
ok 'for which HAProxy was reloaded' journal routed 'HAProxy has reloaded'
is "$(pid_of gateway)" "$gateway" 'in its unit, by its master process'
on m1 ployzctl schedule add night --cron '0 3 29 2 *' -- exec shop/web -- /bin/testsvc --help >/dev/null
run on m1 ployzctl schedule run night
like "$out" '^\| .*testsvc' "in timerd's sandbox, ployzctl reaches a container"
on m1 ployzctl schedule rm night >/dev/null

# --- ployz-volume copies a tree between two directories that its unit mounts read-only.

cp "$BUILD/tool/volume-job" "$BUILD/tool/volume-tree" "$BUILD/tool/instants" "$(lab_root m1)/usr/lib/ployz/"
as_agentd() {
	on m1 setpriv --reuid=ployz-agentd --regid=ployz-agentd --clear-groups /usr/lib/ployz/volume-job "$@"
}
digest_of() {
	as_agentd $helper "{\"kind\":\"digest\",\"path\":\"$1\"}" | grep -o '"digest":.*'
}
helper=/run/ployz/volume.sock
on m1 mkdir /srv/from /home/to
for seed in 1 2; do
	on m1 /usr/lib/ployz/volume-tree /srv/from $seed 400 /srv/none
	ok "pass $seed of a volume" as_agentd $helper '{"kind":"send","path":"/srv/from","listing":"test","final":true}' \
		$helper '{"kind":"receive","path":"/home/to"}' || lab_explain m1
	is "$(digest_of /home/to)" "$(digest_of /srv/from || echo failed)" 'the copy is equal'
done
tracked=/var/lib/docker/tracked # the root is an overlay
captures() {
	on m1 setpriv --reuid=ployz-agentd --regid=ployz-agentd --clear-groups --inh-caps=+dac_override \
		--ambient-caps=+dac_override /usr/lib/ployz/instants $helper $tracked/from $tracked/to 2
}
if [ "$(on m1 findmnt -no FSTYPE /var/lib/docker)" = ext4 ]; then
	on m1 mkdir -p $tracked/from $tracked/to
	on m1 dd if=/dev/urandom of=$tracked/from/table bs=8K count=100 status=none
	start "$work/tracker.out" as_agentd $helper "{\"kind\":\"track\",\"path\":\"$tracked/from\"}"
	ok 'the tracker starts in its unit' within 30 grep -q '"stage":"ready"' "$work/tracker.out" || diag "$(cat "$work/tracker.out")"
	run captures
	on m1 dd if=/dev/urandom of=$tracked/from/table bs=8K count=1 seek=7 conv=notrunc status=none
	run captures
	like "$out" 'freezes=2 .*trusted=2 .*wrong=0$' 'and a pass there uses it'
	on m1 systemctl stop 'ployz-volume@*.service'
else
	skip 'the tracker in its unit' "$LAB_TMPDIR is not on ext4"
fi
run on m1 /usr/lib/ployz/volume-job $helper '{"kind":"check"}'
like "$out" 'cannot accept a job from user 0' 'refused: a job from another user'
is "$(lab_failed m1)" '' 'no unit has failed'

# --- Processes that are killed.

# killed NAME: checks that a new process has replaced the killed one.
killed() {
	old=$(pid_of "$1")
	on m1 kill -KILL "$old"
	within 30 replaced "$1" "$old"
}
replaced() {
	new=$(pid_of "$1")
	[ "${new:-0}" != 0 ] && [ "$new" != "$2" ]
}
gateway=$(pid_of gateway)
ok "HAProxy's worker is killed" within 20 on m1 pkill -KILL --parent "$gateway"
ok 'and started again' within 30 replaced gateway "$gateway"
# More often than systemd permits by default.
often() {
	for _ in 1 2 3 4 5 6 7; do
		killed routed || return 1
	done
}
ok 'however often' often
ok 'all run again' within 60 all_run || lab_explain m1
ok 'the machine is healthy again' within 60 is_healthy || lab_explain m1
ok 'the gateway serves what it served' within 30 serves
is "$(lab_failed m1)" '' 'no unit has failed'

# --- Another program has the gateway's port when it starts.

port_80_is_free() {
	! on m1 grep -q ':0050 .* 0A ' /proc/net/tcp
}
on m1 systemctl stop ployz.target
ok 'stopped' within 30 port_80_is_free
ok 'with the socket of ployz-volume' within 30 on m1 test ! -e $helper
is "$(lab_failed m1)" '' 'no unit has failed'
on m1 systemd-run --quiet --unit=squatter perl -MIO::Socket::INET -e '
	my $port = IO::Socket::INET->new(LocalPort => 80, Listen => 1, ReuseAddr => 1) or die "$!\n"; sleep 999'
ok 'another program has port 80' within 20 on m1 grep -q ':0050 .* 0A ' /proc/net/tcp
on m1 systemctl start --no-block ployz.target
ok 'its message has the next step' within 30 journal gateway-prepare 'cannot listen on \*:80: .*; stop the program'
on m1 systemctl stop squatter
ok 'all run when it has gone' within 60 all_run || lab_explain m1
ok 'the gateway serves what it served' within 30 serves
is "$(lab_failed m1)" '' 'no unit has failed'

# --- meshd asks the service manager to restart and reload the servers.

store=$(pid_of store)
on m1 nsenter --target "$(pid_of meshd)" --mount \
	setpriv --reuid=ployz-meshd --regid="$(on m1 id -g ployz-meshd)" --clear-groups touch /run/ployz/restart/store
ok 'a restart that meshd requests from its unit' within 30 replaced store "$store"
on m1 sh -c 'echo "# an older one" >>/run/ployz/nats.conf && /usr/lib/ployz/meshd --prepare' 2>/dev/null
ok 'a reload after a change of the configuration' within 30 journal nats 'Reloaded'

bus=$(pid_of nats) timerd=$(pid_of timerd)
within 60 on m1 ployzctl lease ls
is "$(on m1 ployzctl operator add ada --read-only --file /root/ada.conf 2>&1 >/dev/null)" '' 'the bus confirms a new operator'
ok 'whose key signs in' on m1 ployzctl --context /root/ada.conf ns ls
on m1 sh -c 'grep -v "^operator\|^signing-key" /etc/ployz/credentials/operator.conf >/root/old.conf'
ok 'the password is replaced' on m1 ployzctl operator rotate --yes
like "$(on m1 ployzctl --context /root/old.conf ns ls 2>&1)" 'wrong password' 'the old one is refused'
is "$(on m1 stat -c '%a %U:%G' /etc/ployz/credentials/operator.conf)" '640 root:ployz' 'its file keeps its group'
ok 'timerd starts again with the new one' within 30 replaced timerd "$timerd"
ok 'the operator is removed' on m1 ployzctl operator rm ada
like "$(on m1 ployzctl --context /root/ada.conf ns ls 2>&1)" 'operator ada does not exist' 'and is refused'
is "$(pid_of nats) $(lab_failed m1)" "$bus " 'without a restart of the bus, or a failed unit'

cp "$BUILD/tool/bus" "$(lab_root m1)/usr/lib/ployz/test-bus"
password=$(on m1 sed -n 's/^password = //p' /etc/ployz/credentials/meshd.conf)
member() { # member LIFE-CYCLE: the record of another machine
	on m1 /usr/lib/ployz/test-bus nats://127.0.0.1:422 "meshd:$password" append ployz.v1.intent.member.mother \
		"{\"id\":\"mother\",\"bus_key\":\"UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4\",\"life_cycle\":\"$1\"}" any
}
reloads() {
	on m1 journalctl -u ployz-store | grep -c 'Reloaded server'
}
reloaded_since() {
	[ "$(reloads)" -gt "$1" ]
}
reload_is_held() {
	[ "$(on m1 systemctl show -P SubState ployz-reload@store.service)" = start-post ]
}
hold=/run/ployz/store/hold override=/run/systemd/system/ployz-reload@store.service.d
on m1 sh -c "touch $hold; mkdir $override; cat >$override/hold.conf" <<END
[Service]
ExecStartPost=/bin/sh -c "while [ -e $hold ]; do sleep 0.1; done"
END
on m1 systemctl daemon-reload
# The store was just restarted: its link to the local bus may not be there yet.
ok 'another machine is admitted' within 30 member joining
ok 'meshd writes its user into the configuration of the store' within 30 on m1 grep -q UDXU4 /run/ployz/store/store.conf
ok 'which is reloaded' within 30 journal store 'Reloaded'
ok 'the unit of the reload has not ended' within 30 reload_is_held
count=$(reloads)
ok 'the machine is removed meanwhile' within 30 member removed
ok 'meshd removes its user' within 30 on m1 sh -c '! grep -q UDXU4 /run/ployz/store/store.conf'
on m1 rm -r $hold $override
ok 'the store is reloaded again' within 30 reloaded_since "$count"

# --- The privileges of a compromised program: each unit runs an attack script instead.

on m1 sh -c '
	for unit in /usr/lib/systemd/system/ployz-*.service; do
		name=${unit##*/ployz-}
		name=${name%.service}
		name=${name%@}
		case $name in podman | volume | hardware | shutdown) continue ;; esac
		sed -e "s/%i/nats/g" -e "/^\(Condition\|ExecCondition\|ExecStart\|Type\|Restart\|WatchdogSec\|Requires\|After\|Wants\|PartOf\|RemainAfterExit\)/d" \
			-e "s,^\[Service\],&\nType=oneshot\nStandardOutput=file:/run/attempts-$name\nExecStart=/usr/bin/sh /usr/lib/ployz/attempts $name," \
			"$unit" >"/run/systemd/system/attempts-$name.service"
	done
	systemctl daemon-reload
	cd /run/systemd/system && systemctl start attempts-*.service'
is "$(on m1 sh /usr/lib/ployz/attempts control | grep -v ^SUCCEEDED)" '' 'without its unit root succeeds in all that follows'
for unit in $running prepare logins mesh certd-prepare gateway-prepare filter reload restart; do
	attempts=0
	while IFS='|' read -r result what protection; do
		attempts=$((attempts + 1))
		if [ "$result" = refused ]; then
			pass "refused: $unit $what ($protection)"
		else
			fail "refused: $unit $what ($protection)"
		fi
	done <<-END
	$(on m1 cat "/run/attempts-$unit")
	END
	ok "$unit: everything was tried" [ "$attempts" -ge 10 ]
done
on m1 sh -c 'rm /run/systemd/system/attempts-*; systemctl daemon-reload; systemctl reset-failed "attempts-*"'

# Podman's unit is the engine, which runs as root like Docker's. The unit for the shutdown controls the engine.
units=0
while read -r unit exposure; do
	units=$((units + 1))
	case $unit in ployz-volume@*) limit=$VOLUME_EXPOSURE_MAX ;; *) limit=$EXPOSURE_MAX ;; esac
	ok "$unit: exposure $exposure is at most $limit" [ "$(echo "$exposure $limit" |
		awk '{ print $1 <= $2 }')" = 1 ]
done <<END
$(on m1 sh -c 'for unit in /usr/lib/systemd/system/ployz-*.service; do
	unit=${unit##*/}
	case $unit in *@.service) unit=${unit%.service}nats.service ;; ployz-podman.* | ployz-shutdown.*) continue ;; esac
	systemd-analyze security --no-pager "$unit" | sed -n "s/.*exposure level for \(.*\): \([0-9.]*\) .*/\1 \2/p"
done')
END
is "$units" "$(on m1 sh -c 'ls /usr/lib/systemd/system/ployz-*.service' | grep -vc -e podman -e shutdown)" 'every unit has an exposure'

# --- A mirror has the store's configuration, as after a power cut during its restore.

streams=/var/lib/ployz/bus/jetstream/PLOYZ/streams
on m1 systemctl stop ployz-nats
on m1 sh -ec "cp /var/lib/ployz/store/jetstream/PLOYZ/streams/PLOYZ_INTENT/meta.* $streams/PLOYZ_INTENT
	touch $streams/PLOYZ_INTENT/marked $streams/PLOYZ_FACTS/marked"
on m1 systemctl start ployz-nats
is "$(on m1 find $streams -name marked)" $streams/PLOYZ_FACTS/marked 'only the damaged mirror is removed before the bus starts'
ok 'meshd rebuilds the mirror' within 60 on m1 test -e $streams/PLOYZ_INTENT/meta.inf

# --- Another program listens on the port of the bus.

on m1 systemctl stop ployz-nats
run on m1 setpriv --reuid=nobody --regid=nogroup --clear-groups perl -MIO::Socket::INET -e '
	IO::Socket::INET->new(LocalAddr => "127.0.0.1:422", Listen => 1) or die "$!\n"'
like "$err" 'Permission denied' 'refused: a user listens at the port of the bus (reserved port)'
on m1 systemd-run --quiet --unit=stranger -p User=nobody -p AmbientCapabilities=CAP_NET_BIND_SERVICE \
	-p StandardOutput=file:/run/stranger perl -MIO::Socket::INET -e '
	my $port = IO::Socket::INET->new(LocalAddr => "127.0.0.1:422", Listen => 9, ReuseAddr => 1) or die "$!\n";
	$| = 1;
	while (my $client = $port->accept) {
		print $client "INFO {\"server_id\":\"N\",\"version\":\"2.10.27\",\"max_payload\":8388608}\r\n";
		print while <$client>;
	}'
ok 'a privileged stranger takes the port' within 20 on m1 grep -q ':01A6 .* 0A .* 65534 ' /proc/net/tcp
run on m1 ployzctl status
like "$err$out" 'in use by another program, running as user nobody' 'a client names it'
ok 'and so do the daemons' within 30 journal routed 'another program, running as user .*, is using port 422'
is "$(on m1 cat /run/stranger)" '' 'refused: it gets a password (owner of the socket)'
on m1 systemctl stop stranger
on m1 systemctl start ployz-nats
ok 'when it has gone, the machine is healthy again' within 60 is_healthy || lab_explain m1

# --- A reboot.

ok 'the machine reboots' lab_reboot m1
ok "Debian's nats-server has its usual port again" within 20 stranger_listens
# agentd waits for the engine, which takes long to start on a busy machine.
ok 'every unit runs without help' within 120 all_run || lab_explain m1
ok 'the gateway serves what it served' within 30 serves || lab_explain m1
ok 'the machine is healthy' within 60 is_healthy || lab_explain m1
ok 'ployz-volume answers' as_agentd $helper '{"kind":"check"}'
is "$(connections_to_stranger)" '' "no program is connected to Debian's nats-server"
is "$(lab_failed m1)" '' 'no unit has failed'
done_testing
