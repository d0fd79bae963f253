# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# Machines as a provider delivers them, and the workstation m4, on which the user ann has only ssh and the client
# from install.sh. Sourced after tests/lib/tap.sh and fixture.sh.
. tests/hosts/lab/lab.sh

# server MACHINE RELEASE: boots a machine without Ployz and without its dependencies.
server() {
	lab_tree=$(tests/setup/tree server "$2") || bail "cannot make the tree of Debian $2"
	lab_machine "$1" absent
}

# give_ipv6 MACHINE: machine mN gets fd09::N.
give_ipv6() {
	on "$1" ip address add "fd09::${1#m}/64" dev eth0 nodad || bail "$1 takes no IPv6 address"
}

# put_behind_nat MACHINE: machine mN gets 10.9.0.10N, which no other one reaches, and 10.9.0.N is translated to that.
# The local route only answers ARP.
put_behind_nat() {
	nat_public=10.9.0.${1#m} nat_private=10.9.0.10${1#m}
	on "$1" ip -batch - <<-END || bail "$1 takes no private address"
	address del $nat_public/24 dev eth0
	address add $nat_private/24 dev eth0
	route add local $nat_public dev lo
	END
	nsenter --target "$(lab_pid "$1/init")" --net nft -f - <<-END || bail "cannot translate the address of $1"
	table ip provider {
		chain private { type filter hook prerouting priority raw; iifname eth0 ip daddr $nat_private drop; }
		chain inbound { type nat hook prerouting priority -110; ip daddr $nat_public dnat to $nat_private; }
		chain outbound { type nat hook postrouting priority 90; oifname eth0 snat to $nat_public; }
	}
	END
}

# lock_apt MACHINE LOCK: holds /var/LOCK until an installation has failed to get it, and then creates /run/apt-waited.
lock_apt() {
	cp tests/lib/hold-lock "$(lab_root "$1")/root/"
	# lslocks cannot name a file whose inode number has changed in the overlay.
	on "$1" rm -f "/var/$2"
	on "$1" systemd-run --quiet sh -c "/root/hold-lock /var/$2 >/run/apt-locked &
		until grep -qs -e 'Could not get lock' -e 'locked by' /tmp/*/apt.log; do sleep 0.2; done; touch /run/apt-waited" &&
		within 30 on "$1" grep locked /run/apt-locked || bail "cannot lock apt on $1"
}

# ann COMMAND…: runs the command on the workstation.
ann() {
	on m4 setpriv --reuid ann --regid ann --init-groups env -C /home/ann HOME=/home/ann USER=ann "$@" </dev/null
}

ctl() {
	ann /home/ann/.local/bin/ployzctl "$@"
}

# The workstation knows no host's key. The link ~/client is relative, because tests also follow it from outside.
workstation_start() {
	server m4 12
	give_ipv6 m4
	home=$(lab_root m4)/home/ann
	rm "$(lab_root m4)/etc/ssh/ssh_known_hosts"
	on m4 useradd --create-home ann && ann ssh-keygen -q -t ed25519 -N '' -f /home/ann/.ssh/id_ed25519 &&
		cp -r "$BUILD/dist" "$home/release" && ann sh release/install.sh >/dev/null &&
		ann ln -sr "$(dirname "$(readlink "$home/.local/bin/ployzctl")")" client ||
		bail 'cannot set the workstation up'
}

# account MACHINE USER [SUDO-RULE]: lets ann log in as that user.
account() {
	[ "$2" = root ] || on "$1" useradd --create-home --password '*' "$2" || bail "cannot add $2 on $1"
	[ -z "${3-}" ] || echo "$2 ALL=$3" >"$(lab_root "$1")/etc/sudoers.d/$2"
	on "$1" su "$2" -c 'mkdir -p ~/.ssh && cat >>~/.ssh/authorized_keys' <"$home/.ssh/id_ed25519.pub" ||
		bail "cannot authorise ann on $1"
}

# outside COMMAND…: runs a program of this machine in the workstation's network.
outside() {
	nsenter --target "$(lab_pid m4/init)" --net "$@"
}

# name HOST ADDRESS MACHINE…
name() {
	name_line="$2 $1"
	shift 2
	for machine; do
		echo "$name_line" >>"$(lab_root "$machine")/etc/hosts"
	done
}

# Runs a CA in the workstation's network, for which every name leads to m1. The root of its directory is ~/ca.pem, and that
# of its certificates $work/roots.pem. Needs tests/cluster/https/supply.sh.
ca_start() {
	supply_pem ca.example
	cp "$work/certificate" "$home/ca.pem"
	printf '{"pebble":{"listenAddress":":14000","managementListenAddress":":14001","httpPort":80,"tlsPort":443,"certificate":"%s","privateKey":"%s"}}' \
		"$work/ca.example.pem" "$work/ca.example.pem" >"$work/pebble.json"
	start "$work/dns.log" nsenter --target "$(lab_pid m4/init)" --net pebble-challtestsrv -dns01 127.0.0.1:8053 \
		-http01 '' -https01 '' -tlsalpn01 '' -defaultIPv4 10.9.0.1 -defaultIPv6 ''
	start "$work/pebble.log" nsenter --target "$(lab_pid m4/init)" --net env PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 \
		pebble -config "$work/pebble.json" -dnsserver 127.0.0.1:8053
	within 60 outside curl -sf --cacert "$home/ca.pem" --resolve ca.example:14001:10.9.0.4 -o "$work/roots.pem" \
		https://ca.example:14001/roots/0 || bail "pebble has not started: $(cat "$work/pebble.log")"
}
nats_version() { # nats_version MACHINE [store]: prints that of the running local bus, or of the store.
	on "$1" sh -c '"/proc/$(systemctl show --property=MainPID --value "ployz-$1")/exe" --version' sh "${2-nats}" 2>&1
}

# remains MACHINE: prints the files, users, processes, links and rules of Ployz, other than in an engine's data.
remains() {
	on "$1" sh -c '
		find /etc /run /usr /var -path /var/lib/docker -prune -o -path /var/log -prune -o -path /run/systemd -prune -o \
			-name "*ployz*" -print
		{ cat /etc/passwd /etc/group; ls /sys/class/net; nft list ruleset; readlink /proc/[0-9]*/exe; } 2>&1 | grep ployz
		ls /var/lib/docker/containers' 2>&1
}
