#!/bin/sh
# test: long, 100 s; needs: clients other-debians
# Packet filters of the host, a wide local network, tcp routes at the own machine, and a path that drops large packets.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

# calls MACHINE NAMESPACE URL: a container of the namespace fetches the URL.
calls() {
	fetch "$1" "$2.test" "/fetch/$3" | grep testsvc
}

reports() { # reports REGEX
	ctl doctor >"$work/output" 2>&1
	grep -Eq "$1" "$work/output"
}

# cured MACHINE WHAT…: doctor reports these, and the commands that it prints end the reports.
cured() {
	cured_machine=$1
	shift
	for what; do
		happens 20 reports "machine $cured_machine: a firewall drops $what" || wrong "not reported: $what: $(cat "$work/output")"
	done
	ctl --json doctor | grep 'a firewall drops' | sed 's/.*run `\([^`]*\)`.*/\1/' >"$work/commands"
	while read -r command; do
		should inside "$cured_machine" sh -c "$command"
	done <"$work/commands"
	healthy
}

filter() { # filter MACHINE HOOK RULES
	echo "table inet host { chain $2 { type filter hook $2 priority 0; policy drop; $3; }; }" | inside "$1" nft -f - ||
		bail 'cannot load the filter'
}

hosts_start 'docker docker'
should at m1 engine_image localhost/web:1
web near localhost/web:1 m1 '' '{tcp: {port: http, listen: 18090}}'
web far localhost/web:1 m2 'reachable_from: [near]'
should ctl deploy -f "$work/near.yaml"
should ctl deploy -f "$work/far.yaml"
happens 10 calls m1 near "$(address m1):18090" || wrong 'the route is not reached'
case_result "a container reaches a tcp route at its own machine's address"

filter m2 input 'iif lo accept; ct state established,related accept; meta l4proto { 1, 58 } accept; udp dport 51820 accept; tcp dport 80 accept'
cured m2 'the name lookups of containers' 'connections from other machines$'
should calls m2 far web:8080
case_result 'doctor finds a filter that drops input, and its rules work'

inside m2 nft delete table inet host
filter m2 prerouting 'iifname != ployz0 accept; udp dport != 53 accept'
cured m2 'the name lookups of containers'
case_result 'doctor finds a filter that drops before routing'

inside m2 nft delete table inet host
filter m1 input 'iifname != ployz-mesh accept; meta l4proto 58 accept'
happens 40 sh -c "ployzctl --dir $lab/m2 doctor | grep 'machine m1 answers echoes, but a firewall there'" || should on m2 doctor
inside m1 nft delete table inet host
healthy
case_result 'doctor names a filter that has cut a machine off from the bus'

filter m2 forward 'ct state established,related accept'
refuses calls m1 near web.far.ployz.internal:8080
cured m2 'connections between containers' 'connections from other machines to containers'
should calls m1 near web.far.ployz.internal:8080
case_result 'doctor finds a filter that drops forwarded packets, and its rules work'

inside m2 nft delete table inet host
inside m2 nft 'table ip docker-bridges { chain filter-FORWARD { type filter hook forward priority 0;
	iifname != ployz0 oifname ployz0 ct state new drop; }; }'
happens 10 sh -c "nsenter -t $(boot_pid m2) -n nft list table ip docker-bridges | grep ployz:" || wrong 'agentd adds no rule'
should calls m1 near web.far.ployz.internal:8080
healthy
case_result "imitated Docker 29: connections pass its nftables back end"

should inside m2 sh -ec 'ip link add lan0 type veth; ip link set veth0 up; ip link set lan0 up; ip address add 10.0.0.5/8 dev lan0'
happens 30 sh -c "ployzctl --dir $lab/m1 --json machine inspect m2 | grep 10.0.0.5" || wrong 'meshd has not seen the address'
should fetch m2 near.test
healthy
inside m2 ip link delete lan0
case_result 'a machine in 10.0.0.0/8 keeps its routes to containers'

for member in $members; do
	inside "$member" nft 'table netdev path { chain in { type filter hook ingress device eth0 priority 0; meta l4proto udp ip length > 1400 drop; }; }'
done
happens 60 reports 'carries at most 1328 bytes' || wrong "the size is not named: $(cat "$work/output")"
prints 'set `mtu = 1328`'
refuses grep -E 'machine (rm|drain)|start machine' "$work/output"
case_result 'doctor names the size that passes a path MTU of 1400'

for member in $members; do
	echo 'mtu = 1328' >>"$lab/$member/etc/ployz.conf"
	inside "$member" sh -c 'kill $(cat "$1/run/meshd.pid" "$1/run/agentd.pid")' sh "$lab/$member"
done
happens 60 fetch m1 far.test /bytes/200000 || wrong 'large responses do not arrive'
healthy
case_result 'with that `mtu`, the running containers send large responses'
every_case 'a path MTU of 1400'
done_testing
