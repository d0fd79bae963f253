# The functions with which tests/hosts/lab/faults.t injects and repairs faults. Sourced on the machine, with `set -e`.

CONFIG=/etc/ployz/ployz.conf
KEYS=/etc/ployz/credentials
FILLING=/var/lib/ployz/filling
ENGINE=$(command -v docker || command -v podman)

# await COMMAND…: retries the command until it succeeds, for about 30 s.
await() {
	for _ in $(seq 300); do
		! "$@" >/dev/null 2>&1 || return 0
		sleep 0.1
	done
	"$@"
}

# --- the cluster

# deploy_shop [REPLICAS]
deploy_shop() {
	cat >/root/shop.yaml <<-END
	namespace: shop
	services:
	  web:
	    image: docker.io/plt/svc:1
	    replicas: ${1-1}
	    command: [/bin/testsvc, --name, web-${1-1}]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test]}}, {tcp: {port: http, listen: 7000}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	END
	ployzctl deploy -f /root/shop.yaml
}

# The state is on a disk that is small enough to be filled. Docker's unit permits only three starts a minute.
set_up() {
	mkdir -p /run/systemd/system/docker.service.d
	printf '[Unit]\nStartLimitIntervalSec=0\n' >/run/systemd/system/docker.service.d/limit.conf
	systemctl daemon-reload
	mkdir -p /var/lib/ployz
	mount -t tmpfs -o size=8G,nr_inodes=2000,mode=755 state /var/lib/ployz
	ployzctl init faults
	deploy_shop
}

busy() {
	systemd-run --quiet --collect --unit=stranger sh -c 'for _ in $(seq $(nproc)); do sha256sum /dev/zero & done; wait'
	deploy_shop 8
	deploy_shop
	dismiss
}

serves() {
	curl -sf --max-time 2 -H 'Host: shop.test' http://127.0.0.1/
}

no_route_is_served() {
	if ployzctl route ls >/root/routes; then return 1; fi
	grep '^shop.test/ .* not served ' /root/routes
}

web() {
	"$ENGINE" ps --quiet --filter name=shop.web
}

# --- other programs

# occupy USER PERL ARGUMENT…: runs the program until `dismiss`; returns when the program has called ready().
occupy() {
	user=$1 program=$2
	shift 2
	rm -f /tmp/ready
	printf '%s\n' 'use IO::Socket; sub ready { open my $file, ">", "/tmp/ready" or die }' "$program" >/usr/local/lib/stranger.pl
	systemd-run --quiet --collect --unit=stranger --uid="$user" -p AmbientCapabilities=CAP_NET_BIND_SERVICE \
		-p LimitNOFILE=65536 perl /usr/local/lib/stranger.pl "$@"
	await test -e /tmp/ready
}

dismiss() {
	systemctl stop stranger
}

# stranger tcp|udp PORT
stranger() {
	occupy nobody '
		my ($protocol, $port) = @ARGV;
		my @tcp = $protocol eq "tcp" ? (Listen => 9, ReuseAddr => 1) : ();
		my $socket = IO::Socket::INET->new(Proto => $protocol, LocalPort => $port, @tcp) or die $!;
		ready; sleep' "$@"
}

# instead_of UNIT COMMAND…: runs the command while this unit of Ployz is stopped.
instead_of() {
	unit=ployz-$1
	shift
	systemctl stop "$unit"
	"$@"
	systemctl start "$unit"
}

# Simulates a boot in which the other program started first.
take_route_port() {
	systemctl stop ployz-routed ployz-gateway.socket ployz-gateway ployz-gateway-prepare
	stranger tcp 7000
	systemctl start ployz-routed
}

old_engine() {
	rm -f /run/docker.sock
	occupy root '
		umask 0;
		my $socket = IO::Socket::UNIX->new(Local => "/run/docker.sock", Listen => 9) or die $!;
		ready;
		while (my $client = $socket->accept) {
			sysread $client, my $request, 4096;
			print $client "HTTP/1.0 200 OK\r\n\r\n", q({"Version":"19.03.15","ApiVersion":"1.40"});
		}'
}

# signal NAME UNIT
signal() {
	systemctl kill --signal "$@"
}

# Otherwise agentd would recreate the missing network before the replacement exists.
replace_network() {
	"$ENGINE" rm -f "$(web)"
	signal STOP ployz-agentd
	"$ENGINE" network rm ployz
	"$ENGINE" network create --subnet 10.77.0.0/24 ployz
	signal CONT ployz-agentd
}

remove_network() {
	"$ENGINE" network rm ployz
	await "$ENGINE" network inspect ployz
	deploy_shop
}

# --- files

hide() {
	mv "$1" "$1.hidden"
}

restore() {
	mv "$1.hidden" "$1"
}

# configure LINE: adds a line to the configuration, until `restore $CONFIG`.
configure() {
	cp -p $CONFIG $CONFIG.hidden
	echo "$1" >>$CONFIG
}

# --- disks, limits and the clock

# fill MIB: fills the disk until that much is free. The servers need more free space to start, so they must be running
# already.
fill() {
	mount -o remount,size=256M /var/lib/ployz
	fallocate -l $(($(df --output=avail -B1 /var/lib/ployz | tail -n 1) - $1 * 1048576)) $FILLING
}

use_inodes() {
	mkdir $FILLING
	perl -e 'my $n; 1 while mkdir "$ARGV[0]/" . $n++' $FILLING
}

# limit_files DAEMON COUNT
limit_files() {
	setpriv --reuid "ployz-$1" --regid "ployz-$1" --clear-groups \
		prlimit --pid "$(systemctl show --value -p MainPID "ployz-$1")" --nofile="$2:"
}

# use_inotify USER. The numbers are those of inotify_init1 on x86-64 and in the kernel's generic table.
use_inotify() {
	occupy "$1" '1 while syscall($ARGV[0] eq "x86_64" ? 294 : 26, 0) >= 0; ready; sleep' "$(uname -m)"
}

# set_clock +SECONDS: shifts the clock of the daemons that run with libfaketime.
set_clock() {
	echo "$1" >/usr/local/lib/clock.new
	mv /usr/local/lib/clock.new /usr/local/lib/clock
}

own_clock() {
	set_clock +0
	mkdir -p "/run/systemd/system/ployz-$1.service.d"
	cat >"/run/systemd/system/ployz-$1.service.d/clock.conf" <<-END
	[Service]
	Environment=LD_PRELOAD=/usr/local/lib/before-faketime.so:/usr/local/lib/libfaketimeMT.so.1
	Environment=FAKETIME_TIMESTAMP_FILE=/usr/local/lib/clock FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_NO_CACHE=1
	END
	systemctl daemon-reload
	systemctl restart "ployz-$1"
}
