#!/bin/sh
# test: long, 144 s; needs: clients package
# init, uninit, join, machine add and upgrade run on booted machines, with the package and ssh. m1 has Docker, the others
# Podman. A command that is refused, fails or is interrupted must leave the machine's state as it was.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

is_long() {
	[ "${FAULTS-}" = whole ]
}

# state MACHINE: prints everything that a set-up can change.
state() {
	on "$1" sh -c '
		find /etc/ployz* /var/lib/ployz* /run/ployz* /run/wireguard /tmp/tmp.* /etc/systemd/system | sort
		cat /etc/ployz/ployz.conf
		systemctl list-units --plain --no-legend "ployz*" "docker*" "containerd*" | cut -d " " -f 1
		systemctl list-units --plain --no-legend --failed
		{ ls /sys/class/net; nft list ruleset; cat /etc/passwd /etc/group; dpkg --get-selections; } | grep ployz' 2>&1
}

remember() {
	state "$1" >"$work/state.$1"
}

unchanged() {
	is "$(state "$1" | diff "$work/state.$1" -)" '' "  $1 is as it was"
}

# refused NAME CODE PATTERN ARGUMENT…: checks that a preflight check refuses init on m1.
refused() {
	refused_name=$1 refused_code=$2 refused_pattern=$3
	shift 3
	remember m1
	run on m1 ployzctl init shop "$@"
	exits "$refused_code" "init refuses $refused_name"
	like "$err" "^ployzctl: cannot .*$refused_pattern.*; " '  with the reason and the next step'
	is "$out" '' '  before it prints a plan'
	unchanged m1
}

# occupy MACHINE Stream|Datagram PORT, until `release MACHINE`.
occupy() {
	on "$1" systemd-run --quiet --unit=stranger "--socket-property=Listen$2=0.0.0.0:$3" sleep infinity
}

release() {
	on "$1" systemctl stop 'stranger.*'
}

# override MACHINE UNIT [SETTING]: adds a setting to a service, or removes it again.
override() {
	on "$1" sh -c 'mkdir -p "$1" && printf "[Service]\n%s\n" "$2" >"$1/test.conf" && systemctl daemon-reload' \
		sh "/run/systemd/system/$2.service.d" "${3-}"
}

# interrupt SIGNAL CONDITION ARGUMENT…: runs ployzctl on m1 like `run`, and signals it once the condition holds.
interrupt() {
	interrupt_signal=$1 interrupt_condition=$2
	shift 2
	: >"$work/interrupted"
	on m1 sh -c 'echo $$ >/run/test.pid && exec env --default-signal ployzctl "$@"' sh "$@" >"$work/interrupted" 2>&1 &
	interrupt_pid=$!
	within 90 eval "$interrupt_condition" || fail "the moment for SIG$interrupt_signal comes"
	on m1 pkill "-$interrupt_signal" --pidfile /run/test.pid
	wait $interrupt_pid
	code=$? out=$(cat "$work/interrupted") err='' ran="ployzctl $*"
}

# package NAME VERSION [COMMAND]: builds /root/NAME.deb on m1 with another version; the command modifies its files.
package() {
	on m1 sh -ec 'dpkg-deb --raw-extract "$1" "/root/$2" && cd "/root/$2"
		sed -i "s/^Version: .*/Version: $3/" DEBIAN/control
		eval "$4"
		dpkg-deb -Znone --build . "/root/$2.deb"' sh "$LAB_DEB" "$1" "$2" "${3-}" >"$work/package" 2>&1 ||
		bail "cannot build $1.deb: $(cat "$work/package")"
}

versions() {
	for machine in m1 m2 m3; do
		on $machine dpkg-query --show --showformat '${Version}\n' ployz
	done | sort | xargs
}

lab_begin
lab_machine m1 docker
lab_install m1
lab_image m1
on m1 docker create --name foreign plt/svc:1 /bin/testsvc >/dev/null
on m1 systemctl --quiet disable --now docker.socket docker.service containerd.service

# --- the checks of init

refused 'an engine that is not installed' 6 'podman: it is not installed' --engine podman
refused 'an engine that does not answer' 6 'unix:///run/none.sock' --engine unix:///run/none.sock
refused "another machine's address" 6 '192\.0\.2\.1:80 for the gateway' --gateway 192.0.2.1
for row in Stream:80:gateway Stream:422:bus Datagram:53:resolver Datagram:51820:mesh; do
	port=$(echo $row | cut -d : -f 2)
	occupy m1 "${row%%:*}" "$port"
	refused "a port of the ${row##*:} that is in use" 6 "port $port for the ${row##*:}"
	release m1
done
on m1 ip address add 10.101.3.3/32 dev lo
refused 'a subnet that is in use' 6 'lo has an address in that range'
on m1 ip address del 10.101.3.3/32 dev lo
on m1 sh -c 'mkdir /var/lib/ployz && mount -t tmpfs -o size=1m tmpfs /var/lib/ployz'
refused 'a full disk' 6 'is free'
on m1 sh -c 'umount /var/lib/ployz && rmdir /var/lib/ployz && mkdir /etc/ployz && echo "pool = many" >/etc/ployz/ployz.conf'
refused 'an invalid configuration' 6 'pool must be a number'
on m1 rm -r /etc/ployz
remember m1
run on m1 setpriv --reuid nobody ployzctl init shop
like "$err" 'root privileges are required' 'init refuses another user'
run on m1 flock /run/ployz-setup.lock ployzctl init shop
like "$err" 'another init, join or uninit is running' 'and a second command at the same time'
run on m1 ployzctl init shop --dry-run
like "$out" '[0-9]\. start docker\.service' 'a dry run prints the plan'
unchanged m1

# --- an init that does not finish

# The target waits for this daemon, while the others create their links and rules.
override m1 ployz-placerd 'ExecStartPre=/bin/sleep infinity'
for signal in INT $(! is_long || echo TERM HUP); do
	interrupt "$signal" 'on m1 nft list table inet ployz0' init shop
	exits 130 "init gets SIG$signal while the daemons start"
	unchanged m1
done
if is_long; then
	interrupt KILL 'on m1 nft list table inet ployz0' init shop
	ok 'uninit after a killed init' on m1 ployzctl uninit --yes
	on m1 systemctl stop docker.socket docker.service containerd.service
	unchanged m1

	override m1 docker 'ExecStartPre=/bin/false'
	run on m1 ployzctl init shop
	exits 6 'init with an engine that cannot start'
	like "$err" 'cannot start docker\.service' '  names it'
	unchanged m1
	override m1 docker

	override m1 ployz-placerd 'ExecStartPre=/bin/false'
	on m1 sh -c 'mkdir /etc/ployz && echo "pool = 64" >/etc/ployz/ployz.conf'
	remember m1
	run on m1 ployzctl init shop --gateway :8080
	exits 6 'init with a daemon that cannot start'
	like "$err" 'placerd does not answer' '  names it'
	unchanged m1
	on m1 rm -r /etc/ployz
	remember m1
fi
override m1 ployz-placerd

# --- init

run on m1 ployzctl init shop --gateway 10.9.0.1:8080
exits 0 'init' || { lab_explain m1; bail 'there is no cluster'; }
ok '  status finds no problem at once' on m1 ployzctl status
is "$(echo "$err" | sed -n 's/^\[[0-9/]*\] //p')" "$(echo "$out" | sed -n 's/^ *[0-9]*\. //p')" '  it has executed the printed plan'
like "$out" '^  enabled  ployz\.target$' '  names the unit that it has enabled'
is "$(state m1 | diff "$work/state.m1" - | sed -n 's,^[<>] /etc/systemd/system/,,p')" multi-user.target.wants/ployz.target \
	'  and has enabled no other'
on m1 tee /root/shop.yaml >/dev/null <<-END
	namespace: shop
	services:
	  web:
	    image: plt/svc:1
	    command: [/bin/testsvc, --name, web]
	    ports: {http: {port: 8080}}
	    routes: [http: {port: http, hosts: [shop.test]}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
END
ok 'a deploy works' on m1 ployzctl deploy --yes -f /root/shop.yaml
request='curl --fail --silent --show-error --max-time 10 --output /dev/null --header Host:shop.test http://10.9.0.1:8080/'
ok '  and is served at the address of --gateway' on m1 sh -c "$request"
run on m1 ployzctl init shop
exits 0 'init can be repeated'
like "$out" '^  enabled  nothing' '  and enables nothing'
run on m1 ployzctl init other
exits 1 'init of another cluster is refused'

# --- machine add

lab_machine m2 podman
lab_machine m3 podman
on m3 sh -ec 'useradd --create-home --password "*" admin && cp -r /root/.ssh /home/admin && chown -R admin /home/admin'
on m2 sh -c 'printf "#!/bin/sh\necho glibc 2.31\n" >/usr/local/bin/getconf && chmod 755 /usr/local/bin/getconf'
remember m2
remember m3
run on m1 ployzctl machine add root@m2 admin@m3 root@m9
exits 6 'machine add with three unfit machines'
like "$err" 'cannot add root@m2: it has glibc 2.31, and Ployz needs 2.36; ' '  one is too old'
like "$err" 'cannot modify admin@m3: the user cannot become root; ' '  one has a user without privileges'
like "$err" 'cannot reach root@m9: ssh: ' '  one cannot be reached'
is "$(echo "$out" | sed -n 's/ *failed, unchanged$//p' | xargs)" 'root@m2 check admin@m3 check root@m9 connect' \
	'  the report has the stage of each'
unchanged m2
unchanged m3
on m2 rm /usr/local/bin/getconf
on m3 sh -c 'echo "admin ALL=NOPASSWD: ALL" >/etc/sudoers.d/admin'

occupy m2 Stream 80
run on m1 ployzctl machine add m2
exits 6 'machine add with a join that is refused after the installation'
like "$err" 'cannot add m2: cannot listen on TCP port 80' '  has the reason'
release m2
unchanged m2
if is_long; then
	interrupt INT "grep -q 'm2: install' '$work/interrupted'" machine add m2
	exits 130 'machine add is interrupted during the installation'
	unchanged m2
	# The lab cannot reach a mirror.
	on m2 sh -c 'rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*'
	package needy 90 'sed -i "s/^Depends: /&no-such-package, /" DEBIAN/control'
	run on m1 ployzctl machine add --package /root/needy.deb m2
	exits 6 'machine add with a package that apt refuses'
	like "$err" 'Depends: no-such-package' '  has the reason'
	unchanged m2

	on m2 sh -c 'mkdir /etc/ployz && echo "pool = many" >/etc/ployz/ployz.conf'
	run on m1 ployzctl machine add m2
	exits 6 'machine add with a configuration that the join refuses'
	ok '  the file is still there' on m2 rm /etc/ployz/ployz.conf

	lab_install m2
	remember m2
	token=$(on m1 ployzctl machine invite 2>/dev/null)
	lab_cut m1 m2
	run on m2 ployzctl join "$token"
	exits 3 'join cannot reach the inviting machine'
	unchanged m2
	lab_heal
fi

run on m1 ployzctl machine add root@m2 admin@m3 10.9.0.2 root@m1 root@m9
exits 3 'machine add continues without a machine that cannot be reached'
like "$out" '^root@m2 +join +(installed, )?joined$' '  one joins as root'
like "$out" '^admin@m3 +join +installed, joined$' '  one with sudo' || { diag "$err"; bail 'the cluster has not grown'; }
is "$(echo "$err" | sed -n 's/.*: join //p' | xargs)" '... ... done done' '  at the same time'
like "$out" '^10\.9\.0\.2 +check +skipped: listed twice$' '  a second name of a machine is skipped'
like "$out" '^root@m1 +check +already a member$' '  and so is a member'
like "$out" '^the store runs on m., m., m., and tolerates' '  the store has grown'
is "$(on m3 systemctl is-enabled ployz.target)" enabled '  the target is enabled there'
ok '  status finds no problem' within 60 on m1 ployzctl status || diag "$(on m1 ployzctl status 2>&1)"
ok '  nor does doctor on a new machine' within 60 on m2 ployzctl doctor
unlike "$(on m2 ployzctl doctor 2>&1)" 'an operator key is required' '  which has an operator and checks everything'

# --- upgrade run

package next 91
before=$(versions)
run on m1 ployzctl upgrade run --yes --package /root/next.deb m1 m2=m3
exits 6 'upgrade run with a wrong destination'
like "$err" 'cannot upgrade m2: ssh connected to a different machine' '  has the reason'
if is_long; then
	run on m1 ployzctl upgrade run --package /root/next.deb
	exits 2 'upgrade run needs a confirmation'
	package earlier 0.0.1
	run on m1 ployzctl upgrade run --yes --package /root/earlier.deb
	exits 6 'upgrade run refuses a downgrade'
	lab_kill m3
	run on m1 ployzctl upgrade run --yes --package /root/next.deb m2
	exits 8 'upgrade run does not begin while a store is down'
	lab_boot m3
	ok '  which returns' within 90 on m1 ployzctl quorum show
fi
is "$(versions)" "$before" 'no machine was changed'
if is_long; then
	package broken 90 'cp /bin/false usr/lib/ployz/placerd'
	run on m1 ployzctl upgrade run --yes --package /root/broken.deb
	exits 7 'upgrade run with a daemon that cannot start'
	like "$err" 'on machine m., placerd does not answer' '  names it'
	run on m1 ployzctl upgrade run --yes --package /root/broken.deb
	exits 6 '  and is not continued by a second command'
	is "$(versions)" "${before% *} 90" '  so only one machine has the package'
fi

on m1 systemd-run --quiet --unit=client sh -c "while $request; do sleep 0.2; done"
run on m1 ployzctl upgrade run --yes --package /root/next.deb
exits 0 'upgrade run'
is "$(versions)" '91 91 91' '  every machine has the package'
is "$(echo "$err" | sed -En 's/^(m.): (quorum|step-down|install|verify) \.\.\.$/\1 \2/p' | xargs)" \
	"$(echo "$out" | sed -n 's/^ *[0-9]\. \(m.\): install ployz 91.*/\1 quorum \1 step-down \1 install \1 verify/p' | xargs)" \
	'  one at a time, in the printed order'
ok '  no request has failed' on m1 systemctl is-active client
on m1 systemctl stop client
for machine in m1 m2 m3; do
	unlike "$(on $machine sh -c 'readlink /proc/[0-9]*/exe')" 'ployz.*deleted' "  $machine runs no old program"
	is "$(lab_failed $machine)" '' '  and has no failed unit'
done
run on m1 ployzctl upgrade run --package /root/next.deb
is "$code $(echo "$out" | grep -c 'up to date$')" '0 3' 'a second upgrade run has nothing to do'
if is_long; then
	package offered 92
	on m1 sh -ec 'cd /root && cp offered.deb /srv && cd /srv
		dpkg-deb --field offered.deb >Packages
		printf "Filename: ./offered.deb\nSize: %s\nSHA256: %.64s\n" "$(wc -c <offered.deb)" "$(sha256sum offered.deb)" >>Packages
		rm -f /etc/apt/sources.list.d/*
		echo "deb [trusted=yes] file:/srv ./" >/etc/apt/sources.list
		cd /usr/lib/ployz/nats && cp nats-server new && mv new nats-server'
	run on m1 ployzctl upgrade run --yes m1
	exits 0 'upgrade run from the sources of apt'
	is "$(versions)" '91 91 92' '  changes only the named machine'
	for server in nats store; do
		is "$(on m1 readlink "/proc/$(on m1 pgrep --euid ployz-$server nats-server)/exe")" /usr/lib/ployz/nats/nats-server \
			"  and restarts ployz-$server, whose program was replaced"
	done
fi

# --- hostile machines and daemons

# with_ssh SCRIPT ARGUMENT…: runs ployzctl on m1 like `run`, with the script in place of ssh.
with_ssh() {
	run on m1 sh -ec 'mkdir -p /root/bin && printf "#!/bin/sh\n%s\n" "$1" >/root/bin/ssh && chmod +x /root/bin/ssh
		shift && PATH=/root/bin:$PATH ployzctl "$@"' sh "$@"
}

# The client checks the name of the server's user.
as_meshd() {
	nsenter --target "$(lab_pid m1/init)" --net unshare --mount \
		sh -c 'mount --bind "$0/etc/passwd" /etc/passwd && exec bus "$@"' "$(lab_root m1)" nats://127.0.0.1:422 \
		"meshd:$(on m1 sed -n 's/^password = //p' /etc/ployz/credentials/meshd.conf)" "$@"
}

with_ssh 'dd if=/dev/zero bs=4k count=1k || touch /root/limited' machine add flood
like "$err" 'flood: too much output' 'machine add rejects a machine that floods it'
ok '  and does not store all of its output' on m1 test -e /root/limited

id=$(on m2 cat /etc/ployz/credentials/machine)
record=$(as_meshd last PLOYZ_INTENT "ployz.v1.intent.member.$id" | sed 's/"name":"m2"/"name":"$(forged)"/')
as_meshd append "ployz.v1.intent.member.$id" "$record" any >"$work/out"
ok 'a member forges a name' within 20 on m1 sh -c 'ployzctl --json quorum show | grep forged'
with_ssh 'until [ "$1" = -- ]; do shift; done; echo "$2" >/root/destination; exit 255' upgrade run --yes "$id"
is "$(on m1 cat /root/destination)" "$id" '  which upgrade run does not pass to ssh'

on m3 sh -c 'mkdir -m 700 /srv/private && touch /srv/private/file && systemctl stop ployz-gateway.socket'
on m3 systemd-run --quiet --unit=swap --service-type=exec --uid=ployz-routed --working-directory=/run/ployz/gateway perl -e '
	while (1) { -S and symlink("/srv/private", "link") and rename("link", $_) for "haproxy.sock", "haproxy-relay.sock" }'
ok "routed's user replaces new sockets by links" within 20 on m3 sh -c \
	'systemctl restart ployz-gateway.socket; test -L /run/ployz/gateway/haproxy-relay.sock'
on m3 systemctl stop swap
is "$(on m3 stat -c %U:%G /srv/private)" root:root '  and does not get their target'
# Files that meshd's user could plant to attack the uninit below.
on m3 sh -ec 'systemctl stop ployz-meshd ployz-wireguard
	mkdir -p /run/wireguard && ln -sf /srv/private /run/wireguard/ployz-mesh.sock
	cd /var/lib/ployz/meshd && ln -s /srv/private link && rm peers.json && mkfifo peers.json' || bail 'cannot plant the links'

# --- uninit

run on m1 ployzctl uninit
exits 2 'uninit needs a confirmation'
like "$err" 'cluster shop has other machines' '  and warns a member'
if is_long; then
	on m1 systemctl kill --signal=STOP --kill-who=main docker.service
	run on m1 ployzctl uninit --yes
	exits 6 'uninit with a frozen engine'
	on m1 systemctl kill --signal=CONT --kill-who=main docker.service
fi
ok '  the service is still served' on m1 sh -c "$request"
ok 'uninit' on m1 ployzctl uninit --yes
is "$(on m1 docker ps --all --format '{{.Names}}')" foreign '  removes only the containers of Ployz'
unlike "$(on m1 docker network ls)" ployz '  and their network'
on m1 systemctl stop docker.socket docker.service containerd.service
unchanged m1
run on m1 ployzctl uninit
is "$code $out" '0 plan: nothing to change' 'a second uninit has nothing to do'
ok 'uninit with Podman' on m3 timeout -s KILL 120 ployzctl uninit --yes
ok "  follows no link of a daemon's user" on m3 test -e /srv/private/file
unlike "$(on m3 podman network ls)" ployz '  removes the network'
if is_long; then
	ok 'the machine can begin a new cluster' on m3 ployzctl init again --name first
	like "$(on m3 ployzctl machine ls)" '^first ' '  with the name of --name'
	lab_image m3
	on m1 cat /root/shop.yaml | on m3 tee /root/shop.yaml >/dev/null
	ok '  and deploy' on m3 ployzctl deploy --yes -f /root/shop.yaml
	ok 'uninit --keep-containers' on m3 ployzctl uninit --yes --keep-containers
	like "$(on m3 podman ps)" plt/svc '  leaves them running'
fi
done_testing
