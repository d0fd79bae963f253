#!/bin/sh
# test: long, 59 s
# Tests `ployzctl dev --machines 3` with the fake engine. Links are cut, lose packets and delay packets; a machine is
# paused, loses power and is restarted. Nothing may be left at the end.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"

lab=$work/lab
lab_start() {
	start "$work/lab.log" ployzctl dev --machines 3 --keep-store --dir "$lab" --engine fake
	lab_pid=$started
}
says() { # says REGEX: whether a line of the lab's output matches.
	grep -Eq -e "$1" "$work/lab.log"
}
fault() {
	ployzctl --dir "$lab" dev "$@"
}
address() { # address MACHINE: prints its address on the network between the machines.
	sed -n "s/^  $1  *\([0-9.]*\) .*/\1/p" "$work/lab.log"
}
overlay() { # overlay MACHINE: prints its mesh address, even if the machine is off.
	[ -s "$work/overlay-$1" ] || inside "$1" ip -6 -o addr show dev ployz-mesh scope global |
		sed 's|.* inet6 \([^/ ]*\).*|\1|' >"$work/overlay-$1"
	cat "$work/overlay-$1"
}
inside() { # inside MACHINE COMMAND…: runs the command in its network namespace.
	inside_network=$(sed -n 's/^network = //p' "$lab/$1/run/operator.conf")
	shift
	nsenter --net="$inside_network" "$@"
}
pings() { # pings FROM TO: whether a ping over the mesh is answered within a second.
	inside "$1" busybox ping -c 1 -W 1 "$(overlay "$2")"
}
lost() { # lost FROM TO: whether a ping is sent and not answered.
	pings "$@" >"$work/ping"
	grep -q '0 packets received' "$work/ping"
}
# rtt_ms FROM TO: prints the shortest of three round trips.
rtt_ms() {
	inside "$1" busybox ping -c 3 -i 0.1 -W 2 "$(overlay "$2")" | sed -n 's|.*min/avg/max = \([0-9]*\)\..*|\1|p'
}
runs() { # runs MACHINE
	pgrep -f "dev boot $1 $lab/"
}
off() {
	! runs "$1"
}
# Other tests on this machine share the control groups and /dev/shm: only names that belong to this directory count.
mark=ployz-dev-$(printf '%s' "$lab" | sha256sum | cut -c 1-8)
things() {
	ip -o link | cut -d : -f 2
	ip route show table all
	nft list ruleset
	cut -d ' ' -f 5 /proc/self/mountinfo
	find /run
	find /dev/shm /sys/fs/cgroup -name "$mark*"
	grep "$lab" /proc/net/unix
	pgrep -fa "$lab"
}
left() {
	things | sort >"$work/after"
	comm -13 "$work/before" "$work/after"
}
nothing_left() {
	[ -z "$(left)" ]
}

# The network beyond this host has no route to the machines. The host's resolver is on loopback, like systemd-resolved.
start "$work/beyond.log" unshare --net sleep 1000
beyond=$started
within 30 sh -c "! [ /proc/self/ns/net -ef /proc/$beyond/ns/net ]"
ip link add beyond0 type veth peer name eth0 netns "$beyond"
ip addr add 10.77.0.1/24 dev beyond0
ip link set beyond0 addrgenmode none
ip link set beyond0 up
nsenter -t "$beyond" -n sh -c 'ip addr add 10.77.0.2/24 dev eth0 && ip link set eth0 up'
mkdir -p "$work/etc/up" "$work/etc/work" /run/systemd/resolve
ln -s ../run/systemd/resolve/stub-resolv.conf "$work/etc/up/resolv.conf"
mount -t overlay -o "lowerdir=/etc,upperdir=$work/etc/up,workdir=$work/etc/work" overlay /etc || bail 'no overlay on /etc'
echo 'nameserver 127.0.0.53' >/run/systemd/resolve/stub-resolv.conf
echo 'nameserver 10.77.0.2' >/run/systemd/resolve/resolv.conf
# A new network namespace inherits the host's value.
echo 0 >/proc/sys/net/ipv4/ip_forward
things | sort >"$work/before"
run ployzctl dev --machines 3 --dir /run/lab
exits 1 'a directory that each machine has for itself is refused'
like "$err" 'each machine mounts a private file system over it; choose another directory' 'with the reason'
run timeout 20 ployzctl dev --machines 3 --dir "$lab" --engine unix:///nowhere
like "$err" 'with --machines: each machine needs its own engine; ' 'so is one engine for all machines'
run fault cut m1 m2
exits 3 'without machines there is nothing to cut'
like "$err" 'no `dev --machines` is using that directory; start the machines' 'the message has the next step'

# --- Three machines

lab_start
within 60 says '^ready in' || bail "the machines are not ready: $(tail -n 30 "$work/lab.log")"
diag "$(grep '^ready in' "$work/lab.log")"
is "$(sed '/^ready in/q' "$work/lab.log" | grep -Eo '^m[1-3] +meshd +machine [a-z0-9]+ is reachable' | sort -u | wc -l)" 6 \
	'before that line, each machine reaches both others'
for machine in m1 m2 m3; do
	ok "$machine answers on its own" within 60 ployzctl --dir "$lab/$machine" status
	ok 'and to this machine' busybox ping -c 1 -W 2 "$(address "$machine")"
	is "$(curl -s -o /dev/null -w '%{http_code}' --max-time 5 "http://$(address "$machine")/")" 404 'so does its gateway'
	is "$(curl -s -o /dev/null -w '%{http_code}' --max-time 5 \
		"http://[fd70:6c6f:797a:$(address "$machine" | cut -d . -f 3)::${machine#m}]/")" 404 '  also over IPv6'
done
ok 'the first one is that of the directory' within 60 ployzctl --dir "$lab" status
run ployzctl --dir "$lab" --machine m2 machine ls
like "$out" '^m2 ' 'another one is chosen by --machine'
run ployzctl --dir "$lab/m3" machine ls
is "$(printf '%s\n' "$out" | awk 'NR > 1 {print $1, $3}' | tr '\n' ' ')" 'm1 active m2 active m3 active ' \
	'they are one cluster'
run ployzctl --dir "$lab/m3" machine label m1 rack=one
exits 0 'in which the operator may give commands from each'
ok 'the machines reach each other' within 15 pings m1 m2
ok 'also those that have joined' within 15 pings m2 m3
ok 'in both directions' within 15 pings m1 m3
for line in status query cut heal; do
	ok "the command that is printed for '$line'" within 60 sh -c "$(sed -n "s/^  $line  *//p" "$work/lab.log")"
done
ok 'and networks beyond this one' inside m2 busybox ping -c 1 -W 2 10.77.0.2
ok 'with its resolver' sh -c "tr '\0' ' ' </proc/\$(pgrep -of 'dev boot m1 $lab/')/root/etc/resolv.conf | grep 10.77.0.2"
run ployzctl dev --machines 1 --dir "$lab"
exits 1 'one lab in a directory'
like "$err" 'another `ployzctl dev` .pid [0-9]*. is using it' 'the message has its process'

# --- Links

rtt_says() { # rtt_says REGEX [MACHINE]
	run ployzctl --dir "$lab" machine rtt ${2:+"$2"}
	printf '%s\n' "$out" | grep -Eq -e "$1"
}
ok '`machine rtt` finds all links whole' within 30 ployzctl --dir "$lab" machine rtt
is "$(ployzctl --dir "$lab" machine rtt | awk 'NR > 1 {print $1 $2}' | xargs)" 'm1m2 m1m3 m2m1 m2m3 m3m1 m3m2' 'and lists each'
fault delay m2 m3 100ms
ok 'with its time and endpoint' within 15 rtt_says "^m2 +m3 +2[0-9]{2}\.[0-9] ms +$(address m3):51820" m2
fault cut m2 m3
ok 'a link that is cut has no time' within 15 rtt_says '^m3 +m2 +no answer for '
exits 1 'and the answer is no'
run ployzctl --dir "$lab" status -v
like "$out" '^ *(also: )?machine m3 can reach only 1 of 2 other machines' '`status` lists it'
like "$out" '^  the store runs on m1 alone' 'and names the machine that has the store'
fault heal

fault cut m1 m2
ok 'a cut link' lost m1 m2
ok 'in the other direction too' lost m2 m1
ok 'others are whole' pings m1 m3
fault cut m3
ok 'all links of a machine' lost m1 m3
ok 'also that to this machine' lost m3 m2
fault heal m3
ok 'healed' within 30 pings m1 m3
ok 'the other cut stays' lost m1 m2
fault delay m1 m3 60ms
ok 'a delay, once in each direction' test "$(rtt_ms m1 m3)" -ge 120
ok 'of one link' test "$(rtt_ms m2 m3)" -lt 60
fault loss m2 m3 100
ok 'loss' lost m2 m3
fault heal
ok 'everything is healed' within 30 pings m1 m2
ok 'also the loss' within 30 pings m2 m3
ok 'and the delay' test "$(rtt_ms m1 m3)" -lt 60

# --- A machine that is paused

fault pause m2
ok 'a paused machine does not answer' lost m1 m2
ok 'its processes are stopped' grep -q 'frozen 1' "$(find /sys/fs/cgroup -name "$mark-m2")/cgroup.events"
is "$(cat "$(find /sys/fs/cgroup -name "$mark-m2")/cgroup.procs")" '' 'they are in a group beside those of containers'
fault resume m2
ok 'it continues' within 30 pings m1 m2
ok 'with its daemons' within 60 ployzctl --dir "$lab/m2" lease ls
fault pause m2
fault heal m2
ok 'so it does when it is healed' within 30 pings m1 m2

# --- A power cut

id=$(cat "$lab/m2/etc/credentials/machine")
# A connection to the gateway distinguishes the cases: a process that exits closes it, but a machine that loses power
# sends nothing.
start "$work/connection" inside m1 perl -MIO::Socket::INET -e '
	$| = 1;
	my $s = IO::Socket::INET->new("$ARGV[0]:80") or die "$!\n";
	print "connected\n";
	my $n = sysread($s, my $byte, 1);
	print defined $n ? "closed\n" : "reset: $!\n"' "$(address m2)"
connection=$started
within 30 grep -q connected "$work/connection"
fault kill m2
ok 'a machine without power does not answer' lost m1 m2
run ployzctl --dir "$lab/m2" status
exits 3 'nor to ployzctl'
ok 'its processes are gone' within 30 off m2
sleep 1
is "$(cat "$work/connection")" connected 'connections to it are neither closed nor reset'
end_pid "$connection"
run fault pause m2
exits 2 'it cannot be paused'
like "$err" 'cannot run .dev pause m2.: m2 is off; run `ployzctl dev start m2`' 'the message has the next step'
fault start m2
ok 'it starts again' within 30 says 'm2 ready again'
is "$(cat "$lab/m2/etc/credentials/machine")" "$id" 'as the same machine'
ok 'and answers' within 30 pings m1 m2
fault kill m3
fault kill m3
ok '`kill` twice is a restart' within 30 says 'm3 ready again'

# --- Without the first machine

by_default() { # by_default VERB…: as if the lab were in the default directory
	unshare --mount sh -c 'mount -t tmpfs tmpfs /var/lib && ln -s "$0" /var/lib/ployz-dev && exec ployzctl "$@"' "$lab" "$@"
}
store_is_missed() {
	by_default --machine m2 status -v >"$work/status"
	grep -q '^  machine m1 does not answer (it runs the store)' "$work/status"
}
within 30 test -s "$lab/m3/state/agentd/filter.nft"
fault kill m1
ok '--machine chooses another machine, also without --dir' within 40 store_is_missed || diag "$(cat "$work/status")"
ok "the store's log is where it says" sh -c "grep -l JetStream $(sed -n 's/^    also: store unreachable.*: //p' "$work/status")"
fault kill m3
fault start m3
ok 'a machine that starts meanwhile separates its namespaces' within 60 inside m3 nft list table inet ployz0
fault start m1
within 60 says 'm1 ready again'
within 60 ployzctl --dir "$lab" status

# --- Refused commands

while read -r code text arguments; do
	# shellcheck disable=SC2086 # words
	run fault $arguments
	exits "$code" "refused: $arguments"
	like "$err" "$(printf '%s' "$text" | tr _ ' ')" 'with the reason'
done <<'END'
1 there_is_no_machine_m4;_the_machines_are_m1_to_m3 cut m4
2 m1_has_no_link_to_itself cut m1 m1
2 '101'_is_not_a_percentage loss m1 101
2 'soon'_is_not_a_duration delay m1 m2 soon
2 m1_is_already_on start m1
2 an_argument_is_missing kill
2 too_many_arguments pause m1 m2
END

run ployzctl --dir "$lab" machine invite --lifetime 1s
like "$err" 'not a duration from 1m to 24h; use a value such as' 'refused: a lifetime that is too short'
run ployzctl --dir "$lab" image push any:1 --to m1
is "$out" 'machine m1: already has the image' 'an image is not pushed to its source'

# --- Shutdown

fault pause m3
end_pid "$lab_pid" 100
like "$(tail -n 1 "$work/lab.log")" '^dev  *ended$' 'it ends in order' || diag "$(tail -n 40 "$work/lab.log")"
is "$(cat /proc/sys/net/ipv4/ip_forward)" 0 'this machine forwards no packets any more'
ok 'after the end nothing is left, although one was paused' within 30 nothing_left || diag "$(left)"
ok 'nor sockets or passwords of the bus' sh -c "! find '$lab' -name '*.sock' -o -name nats.conf | grep ."

lab_start
ok 'the same machines again' within 60 says '^ready in'
is "$(cat "$lab/m2/etc/credentials/machine")" "$id" 'with their identity'
is "$(cat /proc/sys/net/ipv4/ip_forward)" 1 'which forwards packets for them'
kill -KILL "$lab_pid"
ok 'a lab that is killed takes its machines with it' within 30 off 'm[1-3]'
echo 0 >/proc/sys/net/ipv4/ip_forward # this is left behind

lab_start
ok 'and starts again' within 60 says '^ready in' || diag "$(tail -n 30 "$work/lab.log")"
# The directory's name determines the network of its machines.
network_of() {
	printf '%s' "$1" | sha256sum | cut -c 63-64
}
second=$work/second
while [ "$(network_of "$second")" = "$(network_of "$lab")" ]; do
	second=${second}x
done
start "$work/second.log" ployzctl dev --machines 1 --dir "$second" --engine fake
second_pid=$started
ok 'a second lab beside it' within 60 grep -q '^ready in' "$work/second.log"
end_pid "$lab_pid" 60
ok 'needs nothing of the first' nsenter --net="$(sed -n 's/^network = //p' "$second/m1/run/operator.conf")" \
	busybox ping -c 1 -W 2 10.77.0.2
end_pid "$second_pid" 60
is "$(cat /proc/sys/net/ipv4/ip_forward)" 0 'the last one turns forwarding off'
ok 'nothing is left of either' within 30 nothing_left || diag "$(left)"
done_testing
