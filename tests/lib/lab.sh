# Controls the machines of one `ployzctl dev --machines`, and checks the invariants of a healthy cluster. Sourced after
# cluster.sh and crash.sh by a test that calls `apart`.

lab=$work/lab
store=m1 # the machine that runs the store
cluster_dir=$lab/$store
image=any
who=/ # the response at this path identifies the instance
number=0 # of the last deploy

# lab_start COUNT [OPTION…]: starts the lab and sets $members to its machines. On failure, it ends the test and prints
# the lab's output. The store stays on m1, unless $lab_store is empty.
lab_start() {
	members=$(seq -f m%g -s ' ' "$1")
	start_patience=60 start "$work/lab.log" "${lab_program-ployzctl}" dev --machines "$@" ${lab_store---keep-store} --dir "$lab"
	lab_pid=$started
	within 90 lab_is_up
	says '^ready in' || bail "the machines are not ready: $(grep -v ' stopping$' "$work/lab.log" | tail -n 60)"
}
lab_is_up() {
	gone "$lab_pid" || says '^ready in'
}
says() { # says REGEX: whether a line of the lab's output matches.
	grep -Eq -e "$1" "$work/lab.log"
}
fault() {
	ployzctl --dir "$lab" dev "$@"
}
on() { # on MACHINE VERB…: runs ployzctl against that machine.
	on_machine=$1
	shift
	ployzctl --dir "$lab/$on_machine" "$@"
}
address() { # address MACHINE: prints its address on the network between the machines.
	sed -n "s/^  $1  *\([0-9.]*\) .*/\1/p" "$work/lab.log"
}
boot_pid() { # boot_pid MACHINE: prints the pid of its init process.
	pgrep -of "dev boot $1 $lab/"
}
inside() { # inside MACHINE COMMAND…: runs the command in the machine's pid, mount and network namespaces.
	inside_pid=$(boot_pid "$1") || return
	shift
	nsenter -t "$inside_pid" -n -m -p -i -u --wdns="$PWD" "$@"
}

undo() { # undo FAULT MACHINE
	case $1 in
	kill) fault start "$2" ;;
	pause) fault resume "$2" ;;
	cut) fault heal "$2" ;;
	esac
}
others() { # others MACHINE: prints all members except this one.
	echo "$members" | tr ' ' '\n' | grep -vx "$1" | xargs
}

# --- the fake engine, which keeps its state when its machine is turned off

engine_kept() {
	cat >"$work/engine" <<-END
	#!/bin/sh
	exec "$BUILD/tool/engine" "\$1" "\${1%/run/*}/engine.json" "$PWD/tests/lib/engine-link"
	END
	chmod 755 "$work/engine"
}

# --- invariants of a healthy cluster

# engine_has MACHINE: prints `CONTAINER INSTANCE` for each container; CONTAINER is the container's host name.
engine_has() {
	curl -s --max-time 5 --unix-socket "$lab/$1/run/docker.sock" 'http://engine/containers/json?all=1' |
		grep -o '"Id":"[0-9a-f]*"\|"ployz.instance":"[^"]*"' | cut -d '"' -f 4 | paste -d ' ' - - |
		sed 's/^\(.\{12\}\)[^ ]*/\1/'
}
# head_has NAMESPACE: `INSTANCE MACHINE-ID ADDRESS` of each slot.
head_has() {
	on "$store" --json ns show "$1" 2>&1 | grep -o '{"slot":[^}]*}' |
		sed 's/.*"instance":"\([^"]*\)","machine":"\([^"]*\)","address":"\([^"]*\)".*/\1 \2 \3/'
}
# problems_of MACHINE: prints the problems that `status` lists on this machine.
problems_of() {
	on "$1" status -v 2>&1 | sed '1,/^PROBLEMS/d; s/^  //'
}
id_of() {
	cat "$lab/$1/etc/credentials/machine"
}

# answers_of MACHINE URL…: requests the URLs from the machine with one curl, and prints the instance that served each.
answers_of() {
	answers_at=$1
	shift
	inside "$answers_at" curl -s --max-time 5 -H 'Host: shop.test' "$@" </dev/null | sed -f "$work/names"
}
# gateway_has MACHINE: prints the instances that answer through its gateway. It sends enough requests to reach every
# instance, even while `traffic` runs.
gateway_has() {
	# shellcheck disable=SC2046 # a list of addresses
	answers_of "$1" $(yes "http://$(address "$1")$who" | head -n 40) | sort -u
}

# whole: whether namespace shop is healthy as seen from every machine. If not, the reason is in $work/whole.
# If $dismisses is set, reports of lost changes are moved to $work/dismissed first.
whole() {
	[ -z "${dismisses-}" ] || on "$store" store dismiss >>"$work/dismissed" 2>&1
	{
		head_has shop >"$work/slots"
		cut -d ' ' -f 1 "$work/slots" | sort >"$work/wanted"
		[ -s "$work/wanted" ] || echo 'the head of shop has no slots, or cannot be read'
		for member in $members; do
			engine_has "$member"
		done >"$work/engines"
		cut -d ' ' -f 2 "$work/engines" | sort >"$work/containers"
		sed 's/\(.*\) \(.*\)/s,^\1$,\2,/' "$work/engines" >"$work/names"
		cmp -s "$work/wanted" "$work/containers" ||
			echo "containers: $(xargs <"$work/containers"); the head has: $(xargs <"$work/wanted")"
		for member in $members; do
			problems_of "$member" >"$work/problems"
			[ "$(cat "$work/problems")" = none ] || echo "status on $member: $(cat "$work/problems")"
			gateway_has "$member" >"$work/answers"
			cmp -s "$work/wanted" "$work/answers" || echo "gateway of $member: $(xargs <"$work/answers")"
			# shellcheck disable=SC2046 # a list of addresses
			answers_of "$member" $(sed "s|.* \(.*\)|http://\1:8080$who|" "$work/slots") | sort >"$work/answers"
			cmp -s "$work/wanted" "$work/answers" || echo "containers that $member reaches: $(xargs <"$work/answers")"
		done
		on "$store" --json lease ls | grep '"state":"held"'
		on "$store" --json machine ls | sed 's/.*"name":"\([^"]*\)".*"life_cycle":"\([a-z]*\)".*/\1 \2/' | sort >"$work/records"
		[ "$(xargs <"$work/records")" = "$(echo "$members" | sed 's/m[0-9]*/& active/g')" ] ||
			echo "machines: $(xargs <"$work/records")"
	} >"$work/whole" 2>&1
	[ -s "$work/whole" ] || return 0
	cp "$work/whole" "$work/whole-before"
	sleep 2 # the check uses much of the CPU time that the cluster needs
	return 1
}

# becomes_whole [SECONDS]: waits for a healthy cluster, and records a problem of the case on timeout.
becomes_whole() {
	whole_since=$(centiseconds)
	: >"$work/whole-before"
	within "${1:-40}" whole || wrong "the cluster is not whole: $(cat "$work/whole")"
	[ -z "${SHOW-}" ] || diag "last missing: $(cat "$work/whole-before")"
	said="${said-}; whole after $(seconds $(($(centiseconds) - whole_since)))"
}

# --- deploys

# manifest_next FILE: writes the manifest of the next deploy, with an instance on each member.
manifest_next() {
	number=$((number + 1))
	web_manifest shop "$(echo "$members" | wc -w)" "w$number" >"$1"
}
# next_deploy MACHINE: runs the next deploy through that machine.
next_deploy() {
	within 30 all_answer || wrong "machines do not answer: $(cat "$work/answer")"
	manifest_next "$work/next.yaml"
	on "$1" deploy -f "$work/next.yaml" >"$work/next.out" 2>&1 </dev/null || wrong "the next deploy ended with $?:
$(cat "$work/next.out")"
}
# all_answer: whether the machine with the store reaches every member.
all_answer() {
	for member in $members; do
		on "$store" --machine "$member" lease ls >"$work/answer" 2>&1 || return
	done
}

# --- traffic

# traffic MACHINE…: sends a steady load to their gateways. traffic_end LOST: checks that at most LOST requests failed at
# each gateway.
traffic() {
	traffic_of=$*
	traffic_pids=
	for member; do
		load -k 2 -n 2 -r 3 -H shop.test "$(address "$member"):80" / >"$work/load-$member" 2>"$work/load-$member.err" &
		traffic_pids="$traffic_pids $!"
		end_later $!
	done
}
traffic_end() {
	# shellcheck disable=SC2086 # a list of pids
	kill -TERM $traffic_pids
	# shellcheck disable=SC2086
	wait $traffic_pids
	for member in $traffic_of; do
		traffic_all=$(cut -d ' ' -f 2 "$work/load-$member") traffic_good=$(cut -d ' ' -f 4 "$work/load-$member")
		[ "${traffic_all:-0}" -gt 0 ] || wrong "no request was sent to $member"
		[ $((traffic_all - traffic_good)) -le "$1" ] ||
			wrong "gateway of $member: $(cat "$work/load-$member" "$work/load-$member.err")"
	done
}

# outside_add ADDRESS: gives this test's network an address that the containers of all machines reach like the internet.
outside_add() {
	ip address add "$1/32" dev lo || return
	for member in $members; do
		outside_route "$member" "$1" || return
	done
}
outside_route() { # outside_route MACHINE ADDRESS: a machine that has restarted needs it again.
	outside_link=$(inside "$1" ip -o address show to "$(address "$1")" | cut -d ' ' -f 2)
	inside "$1" ip route replace "$2" dev "$outside_link" &&
		inside "$1" sysctl -qw "net.ipv4.conf.$outside_link.forwarding=1" &&
		inside "$1" nft "table ip outside { chain out { type nat hook postrouting priority 99; oifname $outside_link masquerade; }; }"
}
