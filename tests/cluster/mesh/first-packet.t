#!/bin/sh
# test: long, 66 s
# Tests on two machines with real engines that a container's first name lookup and first connection succeed: at its
# first start, after a restart and after a reboot. Also tests that a reused address gains no access, and that a deploy
# does not depend on the other machine's agentd.
# shellcheck disable=SC2317 # `within` and `ok` call the functions
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
command -v dockerd >/dev/null || skip_all 'dockerd is not installed'
apart "$0"
. tests/lib/lab.sh

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs

# service NAME MACHINE [TARGET [KEY…]]: prints a service. At each start, it sends one request to TARGET and logs the
# outcome. wget makes a single attempt.
service() {
	first=true
	[ -z "${3-}" ] || first="wget -q -O /dev/null http://$3:8080/health.txt && echo first=good || echo first=bad"
	cat <<-END
		  $1:
		    image: ployz-hello:1
		    command: [sh, -c, "$first; exec httpd -f -p 8080 -h /www"]
		    ports: {http: {port: 8080}}
		    placement: {machines: [$2]}
		    stop_signal: SIGKILL
		    stop_grace: 1s
	END
	shift $(($# < 3 ? $# : 3))
	[ $# -eq 0 ] || printf '    %s\n' "$@"
}

client() { # client NAME MACHINE TARGET VERSION
	service "$1" "$2" "$3" "env: {VERSION: $4}" "depends_on: [$3]" \
		"pre_deploy: {command: [wget, -q, -O, /dev/null, \"http://$3:8080/health.txt\"]}"
}

deploy_services() { # deploy_services NAMESPACE: reads the services from standard input.
	{ printf 'namespace: %s\nservices:\n' "$1" && cat; } >"$work/manifest.yaml"
	on m1 deploy -f "$work/manifest.yaml" </dev/null
}

shop() { # shop VERSION
	{
		service db1 m1
		service db2 m2
		client web1 m1 db2 "$1"
		client web2 m2 db1 "$1"
	} | deploy_services shop
}

field() { # field NAMESPACE SERVICE FIELD
	on m1 --json ps "$1" 2>"$work/ps.err" | grep "\"service\":\"$2\"" | sed -n "s/.*\"$3\":\"\([^\"]*\)\".*/\1/p"
}

engine() { # engine MACHINE PATH [OPTION…]
	engine_socket=$lab/$1/run/docker.sock engine_path=$2
	shift 2
	curl -sS --fail --max-time 60 --unix-socket "$engine_socket" "$@" "http://engine$engine_path"
}

# outcomes MACHINE CONTAINER: prints the outcome of each start.
outcomes() {
	engine "$1" "/containers/$2/logs?stdout=1" | grep -aoE 'first=(good|bad)' | cut -d = -f 2 | xargs
}

has_outcomes() { # has_outcomes MACHINE CONTAINER COUNT
	[ "$(outcomes "$1" "$2" | wc -w)" -ge "$3" ]
}

outcomes_are() { # outcomes_are MACHINE CONTAINER OUTCOMES NAME
	within 120 has_outcomes "$1" "$2" "$(echo "$3" | wc -w)"
	is "$(outcomes "$1" "$2")" "$3" "$4" || diag "$(engine "$1" "/containers/$2/logs?stderr=1" | tr -cd '[:print:]\n')"
}

restarts_itself() { # restarts_itself MACHINE CONTAINER
	engine "$1" "/containers/$2/json" | grep -q '"Name":"unless-stopped"'
}

is_healthy() {
	[ "$(problems_of m1) $(problems_of m2)" = 'none none' ] && [ "$(on m1 ps shop | grep -c ' ready ')" -eq 4 ]
}

signal_agentd() { # signal_agentd MACHINE SIGNAL
	inside "$1" sh -c "kill -$2 $(cat "$lab/$1/run/agentd.pid")"
}

filters_installed() { # filters_installed MACHINE
	grep -c 'packet filter installed' "$lab/$1/log/agentd.log"
}

has_new_filter() { # has_new_filter MACHINE COUNT
	[ "$(filters_installed "$1")" -gt "$2" ]
}

restart_agentd() { # restart_agentd MACHINE SIGNAL
	installed=$(filters_installed "$1")
	signal_agentd "$1" "$2"
	within 60 has_new_filter "$1" "$installed" || bail "agentd of $1 has not restarted"
}

lab_start 2
ok 'the image is loaded' env PLOYZ_DIR="$lab" examples/image
ok 'and copied' on m1 image push ployz-hello:1

# This instance gets the first address of m1.
bank() { # bank SERVICE…
	{
		service vault m2
		for name; do service "$name" m1; done
	} | deploy_services bank
}
ok 'a namespace has a container on each machine' bank teller
teller=$(field bank teller address) teller_id=$(field bank teller container) vault=$(field bank vault address)

# --- the first start

ok 'a first deploy, whose pre_deploy commands connect to the other machine' shop 1
# The store is on m1. m2 gets its entries late, and so does the resolver of m2.
fault delay m2 150ms >/dev/null || bail 'cannot delay the link'
ok 'a deploy over a slow link' shop 2 || bail 'no instances to test'
fault heal m2 >/dev/null
web1=$(field shop web1 container) web2=$(field shop web2 container)
outcomes_are m1 "$web1" good 'an instance on m1 reaches m2 at once'
outcomes_are m2 "$web2" good 'an instance on m2 reaches m1 at once'

# --- restarts and reboots

within 60 restarts_itself m1 "$web1" && within 60 restarts_itself m2 "$web2" || bail 'no restart policy is set'
engine m1 "/containers/$web1/restart?t=0" -X POST
outcomes_are m1 "$web1" 'good good' 'after the engine has restarted a container'
for machine in m2 m1; do
	within 120 is_healthy || bail "the cluster is not healthy: $(on m1 status 2>&1)"
	fault kill $machine >/dev/null && fault start $machine >/dev/null || bail "cannot reboot $machine"
	case $machine in
	m2) outcomes_are m2 "$web2" 'good good' 'after a reboot of its machine' ;;
	m1) outcomes_are m1 "$web1" 'good good good' 'after a reboot of its machine, which has the store' ;;
	esac
done
within 120 is_healthy || bail "the cluster is not healthy: $(on m1 status 2>&1)"

# --- a reused address, while the packet filter of m2 does not change

signal_agentd m2 STOP
# A new agentd process frees the address of a missing container, and begins with the lowest free address.
signal_agentd m1 STOP
engine m1 "/containers/$teller_id?force=1" -X DELETE
restart_agentd m1 KILL
guest() { # guest VERSION
	service guest m1 "$vault" "env: {VERSION: $1}" | deploy_services guest
}
ok 'a deploy succeeds while the agentd of another machine does not answer' guest 1 || bail 'no container to test'
is "$(field guest guest address)" "$teller" 'its container has the address that another namespace had'
like "$(inside m2 nft list map inet ployz0 sources)" "$teller : goto from-bank" 'm2 has not learnt of that'
guest_id=$(field guest guest container)
outcomes_are m1 "$guest_id" bad 'the container cannot connect to that namespace'
restart_agentd m1 TERM
engine m1 "/containers/$guest_id/restart?t=0" -X POST
outcomes_are m1 "$guest_id" 'bad bad' 'nor after a restart of agentd'
engine m1 "/containers/$web1/restart?t=0" -X POST
outcomes_are m1 "$web1" 'good good good good' 'other containers still reach their own namespace on m2'
signal_agentd m2 CONT
m2_answers() {
	on m1 status -v | grep -q '^  m2  *agentd .* answers'
}
within 60 m2_answers
ok 'a deploy after m2 has returned' guest 2
unlike "$(inside m1 nft list table inet ployz0)" guarded 'm1 leaves the check to m2 again'
done_testing
