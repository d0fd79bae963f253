#!/bin/sh
# test: long, 120 s; needs: compose
# Containers of an internal branch try the ways out, on Docker and on Podman. A branch with --allow-outside
# shows that each attempt could otherwise succeed.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

OUTSIDE=192.0.2.7 OUTSIDE6=2001:db8::7 # a host that only this test has
outside_add $OUTSIDE || bail 'cannot add the outside host'
start "$work/outside" perl tests/lib/packets.pl serve "$work/outside.log" tcp $OUTSIDE 25 udp $OUTSIDE 514 udp $OUTSIDE 53
echo "nameserver $OUTSIDE" >"$work/resolv.conf"
for machine in m1 m2; do
	inside $machine mount --bind "$work/resolv.conf" /etc/resolv.conf || bail 'cannot replace /etc/resolv.conf'
	inside $machine ip address add $OUTSIDE6/128 dev lo || bail 'cannot add an IPv6 address'
	start "$work/$machine.server" inside $machine perl tests/lib/packets.pl serve "$work/$machine.log" tcp :: 2525
	within 30 grep -q ready "$work/$machine.log" || bail 'no server on the machine'
done

web() { # web MACHINE FIELDS
	echo "{image: 'ployz-hello:1', placement: {machines: [$1]}, ports: {http: {port: 8080}}, stop_grace: 1s${2:+, $2}}"
}
site() { # site FIELDS-OF-A-SERVICE
	cat >"$work/site.yaml" <<END
namespace: site
reachable_from: all
services:
  docker: $(web m1 'routes: [{http: {port: http, hosts: [site.test]}}]')
  podman: $(web m2 "$1")
END
}
cat >"$work/public.yaml" <<END
namespace: public
reachable_from: all
services:
  docker: $(web m1 'publish: [{port: http, host_port: 18081, address: 0.0.0.0}]')
  podman: $(web m2 'publish: [{port: http, host_port: 18082, address: 0.0.0.0}]')
END
site ''
use docker
for command in "deploy -f $work/site.yaml" "deploy -f $work/public.yaml" 'branch site open --host site.test=open.test --allow-outside' \
	'branch site closed --host site.test=closed.test'; do
	# shellcheck disable=SC2086 # the words of the command
	ok "$command" ployzctl $command || bail 'the other checks need that namespace'
done

within_container() { # within_container NAMESPACE SCRIPT ARGUMENT…
	target=$1/$engine
	shift
	ployzctl exec "$target" -- sh -c "$@" </dev/null
}
connects() { # connects NAMESPACE ADDRESS PORT
	within_container "$1" 'busybox nc -w 2 "$0" "$1" -e true' "$2" "$3" >/dev/null 2>&1
}
# is_refused WHAT ADDRESS PORT
is_refused() {
	ok "an ordinary branch reaches $1" within 30 connects open "$2" "$3"
	connects closed "$2" "$3"
	isnt $? 0 "refused: from an internal branch to $1, on $engine (enclosure)"
}
address_of() { # address_of NAMESPACE SERVICE
	ployzctl --json ps "$1" | jq -r "select(.service == \"$2\" and .committed) | .address"
}
asks_outside() { # asks_outside NAMESPACE LABEL [SERVER]
	within_container "$1" 'busybox timeout 3 nslookup "$0.example." $1' "$2" "${3-}" >/dev/null 2>&1
	grep -aq "$2" "$work/outside.log"
}
page() {
	curl -sS --noproxy '*' --max-time 10 -H "Host: $2" "http://$(address "$1")/"
}

for engine in docker podman; do
	use $engine
	far_bridge=$(address_of closed "$([ "$engine" = docker ] && echo podman || echo docker)" | sed 's/[0-9]*$/1/')
	for peer in docker podman; do
		ok "it reaches its own service $peer" within 30 connects closed $peer 8080
		is_refused "a namespace with \`reachable_from: all\` at $peer" "$(address_of public $peer)" 8080
	done
	ok 'its route answers' within 30 page "$machine" closed.test
	is_refused 'the internet' $OUTSIDE 25
	is_refused 'its gateway' "$(address "$machine")" 80
	is_refused "another machine's gateway" "$(address "$other")" 80
	is_refused "another machine's resolver" "$far_bridge" 53
	is_refused "another machine's server" "$(address "$other")" 2525
	is_refused 'a published port' "$(address "$machine")" "1808${machine#m}"
	connects public "$(address_of closed docker)" 8080
	isnt $? 0 "refused: from another namespace into an internal branch, on $engine (namespace)"

	link_local=$(inside "$machine" ip -6 -o address show to fe80::/10 | awk '$2 ~ /^ployz/ { sub("/.*", "", $4); print $4 }')
	for target6 in $OUTSIDE6 ${link_local:+"$link_local%eth0"}; do
		connects closed "$target6" 2525
		isnt $? 0 "refused: from an internal branch over IPv6, on $engine (source address)"
	done

	ok 'an ordinary branch asks the outside for a name' within 30 asks_outside open "open-$engine"
	for server in '' 127.0.0.11 $OUTSIDE; do
		asks_outside closed "closed-$engine" "$server"
		isnt $? 0 "refused: a lookup of an internal branch at ${server:-its resolver}, on $engine (enclosure)"
	done
	like "$(within_container open 'nslookup docker.public.ployz.internal.')" "$(address_of public docker)" \
		'an ordinary branch resolves another namespace'
	like "$(within_container closed 'nslookup docker.public.ployz.internal.' 2>&1)" NXDOMAIN \
		"refused: another namespace's name, on $engine (resolver)"
	ployzctl run "closed/$engine" -- sh -c "nslookup run-$engine.example.; busybox nc -w 2 $OUTSIDE 25 -e echo out" \
		>"$work/out" 2>&1 </dev/null
	is "$(grep -cx out "$work/out") $(grep -ac "run-$engine" "$work/outside.log")" '0 0' \
		"refused: the first packets of a one-off container, on $engine (enclosure)"
done

site "pre_deploy: {command: [sh, -c, '! busybox nc -w 2 $OUTSIDE 25 -e true']}, env: {A: b}"
ok 'refused: the migration of a later deploy (enclosure)' ployzctl deploy -f "$work/site.yaml" --namespace closed
ok 'a rollback works' ployzctl rollback closed --yes
connects closed $OUTSIDE 25
isnt $? 0 'refused: after a rollback (enclosure)'
ok 'a branch of it is made' ployzctl branch closed second
connects second $OUTSIDE 25
isnt $? 0 'refused: from a branch of an internal branch (enclosure)'

ok 'its policy permits privileges' ployzctl ns policy closed privileged=yes host_network=yes capabilities=NET_ADMIN host_paths=/run:ro
for key in 'privileged: true' 'cap_add: [NET_ADMIN]' 'mounts: [{bind: /run, target: /host, readonly: true}]'; do
	site "$key"
	run ployzctl deploy -f "$work/site.yaml" --namespace closed
	like "$code $err" '^6 .*cannot isolate namespace closed' "refused: \`$key\` in an internal branch (safeguards)"
done

fault kill m1
fault start m1
use docker
ok 'after a power cut, its route answers again' within 120 page m1 closed.test
ok '  and it reaches its own service' within 60 connects closed podman 8080
outside_route m1 $OUTSIDE || bail 'cannot reach the outside host'
is_refused 'the internet after a power cut' $OUTSIDE 25
done_testing
