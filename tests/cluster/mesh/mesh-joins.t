#!/bin/sh
# test: long, 185 s
# Tests machines on this host that join, leave and return: with invalid tokens, over a bad link, two at once, and with a
# wrong clock. The cluster must be healthy after each case (`whole` in tests/lib/lab.sh).
#
#   ONLY='CASE …'   only these, by the names of their functions
#   FAULTS=whole    every case; otherwise a selection
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

# --- machines without a cluster

# leave MACHINE: cuts its power and removes it.
leave() {
	fault kill "$1"
	on "$store" machine rm --force --yes "$1" >"$work/rm.out" 2>&1 || wrong "machine rm $1: $(cat "$work/rm.out")"
	members=$(others "$1")
}
# reinstall MACHINE: restarts it as a new machine, which waits for a token.
reinstall() {
	rm -rf "${lab:?}/$1/etc" "$lab/$1/state" "$lab/$1/engine.json"
	fault start "$1"
	within 30 boot_pid "$1" || wrong "$1 does not start"
}
invite() { # invite MACHINE [OPTION…]: prints a token that is requested on that machine.
	invite_at=$1
	shift
	on "$invite_at" machine invite --keep-store "$@" 2>"$work/invite.err" || wrong "no invite through $invite_at: $(cat "$work/invite.err")"
}
# joined MACHINE: whether it has joined with its token.
joined() {
	on "$store" --json machine ls | grep "\"name\":\"$1\"" | grep -q '"life_cycle":"active"' && on "$1" lease ls
}
# arrives MACHINE…: waits until the machines are members.
arrives() {
	for arriving; do
		within 60 joined "$arriving" || wrong "$arriving does not join: $(grep "^$arriving " "$work/lab.log" | tail -n 15)"
		members=$(echo "$members $arriving" | tr ' ' '\n' | sort | xargs)
	done
}
# finish NAME: runs the checks that follow each join.
finish() {
	next_deploy "$store"
	becomes_whole
	case_result "$1$said" "$work/next.out"
	said=
}

# --- tokens

# attempt MACHINE TOKEN: `ployzctl join` on a machine that waits for a token; its exit code in $attempted.
attempt() {
	mkdir -p "$work/guest"
	cat >"$work/guest/ployz.conf" <<-END
	credentials = $work/guest/etc/credentials
	run = $work/guest/run
	state = $work/guest/lib/meshd
	bus-data = $work/guest/bus
	store-data = $work/guest/store
	wireguard = auto
	END
	printf '%s\n' "$2" | inside "$1" timeout 60 "$BUILD/bin/ployzctl" join --config "$work/guest/ployz.conf" - >"$work/attempt" 2>&1
	attempted=$?
}
attempt_left() { # attempt_left MACHINE
	find "$work/guest" -mindepth 1 ! -name ployz.conf
	inside "$1" ip -o link show | grep ployz-join
	on "$store" --json machine ls | grep -v '"life_cycle":"active"'
}
# refused WHAT REGEX MACHINE TOKEN: checks that the machine is unchanged, and that the error has the reason and the next
# step.
refused() {
	attempt "$3" "$4"
	[ "$attempted" -ne 0 ] || wrong 'it joined'
	grep -Eq "cannot .*$2.*; " "$work/attempt" || wrong "it says: $(cat "$work/attempt")"
	[ "$(wc -l <"$work/attempt")" -eq 1 ] || wrong "in more than one sentence: $(cat "$work/attempt")"
	[ -z "$(attempt_left "$3")" ] || wrong "it leaves: $(attempt_left "$3")"
	case_result "a token that $1: refused" "$work/attempt"
}

tokens() {
	leave m4
	reinstall m4
	token=$(invite "$store")
	refused 'was truncated' 'token' m4 "$(printf '%s' "$token" | cut -c 1-60)"
	refused 'lacks its last character' 'token' m4 "${token%?}"
	middle=$(printf '%s' "$token" | cut -c 40)
	[ "$middle" = A ] && middle=B || middle=A
	refused 'was tampered with' 'token' m4 "$(printf '%s' "$token" | cut -c 1-39)$middle$(printf '%s' "$token" | cut -c 41-)"
	printf '%s\n' "$token" >"$lab/m4/token"
	arrives m4
	finish 'the token itself is still good: m4 joins again, as a new machine'
	leave m3
	reinstall m3
	refused 'another machine has used' 'another machine has used the invite' m3 "$token"
	invite "$store" >"$lab/m3/token"
	arrives m3
	finish 'm3 joins with a new token'
}

# The token was issued at the start of the test.
expired() {
	leave m3
	reinstall m3
	happens $((short_since + 62 - $(uptime_s))) false
	refused 'has expired' '(invite has expired|(invite|token) is no longer valid)' m3 "$(cat "$work/short")"
	invite "$store" >"$lab/m3/token"
	arrives m3
	finish 'm3 joins with a new token'
}

# --- joins

two_at_once() {
	leave m3
	leave m4
	reinstall m3
	reinstall m4
	invite "$store" >"$work/token3"
	invite "$store" >"$work/token4"
	cat "$work/token3" >"$lab/m3/token" &
	cat "$work/token4" >"$lab/m4/token"
	arrives m3 m4
	finish 'm3 and m4 join at once'
}

slow_link() {
	leave m4
	fault delay m4 150ms
	fault loss m4 5
	reinstall m4
	slow_since=$(centiseconds)
	invite "$store" >"$lab/m4/token"
	arrives m4
	said="; joined after $(seconds $(($(centiseconds) - slow_since)))"
	next_deploy "$store"
	fault heal
	finish 'm4 joins over a link with 150 ms of delay and 5 % of loss'
}

half_away() {
	leave m4
	fault cut m4 m2
	fault cut m4 m3
	reinstall m4
	invite "$store" >"$lab/m4/token"
	arrives m4
	fault heal
	finish 'm4 joins while it does not reach m2 and m3'
}

# readdress MACHINE FROM TO: changes its address on the network between the machines.
readdress() {
	inside "$1" sh -c 'ip addr del "$1/24" dev eth0 && ip addr add "$2/24" dev eth0 &&
		ip route replace default via "${1%.*}.254"' sh "$2" "$3" || wrong "$1 does not get the address $3"
}
other_address() {
	was=$(address m3)
	readdress m3 "$was" "${was%.*}.33"
	traffic m1 m2
	within 20 all_answer || wrong "m3 does not answer at its new address: $(cat "$work/answer")"
	next_deploy "$store"
	traffic_end 4
	readdress m3 "${was%.*}.33" "$was"
	finish 'm3 changes its address, and changes it back'
}

wrong_clock() {
	for late in -1d +1d; do
		leave m4
		echo "$late" >"$work/clock-m4"
		reinstall m4
		invite "$store" >"$lab/m4/token"
		arrives m4
		difference=$(($(inside m4 "$work/bin/date" +%s) - $(date +%s)))
		[ "${difference#-}" -gt 86000 ] || wrong "the clock of m4 differs by $difference s"
		next_deploy m4
		finish "m4, whose clock is wrong by ${late%d} day, joins, and leads a deploy"
		[ "${FAULTS-}" = whole ] || break
	done
	fault kill m4
	rm "$work/clock-m4"
	fault start m4
	finish 'its clock is right again'
}

returns_after_removal() {
	overlay=$(inside m4 ip -6 -o addr show dev ployz-mesh scope global | sed 's|.* inet6 \([^/ ]*\).*|\1|')
	inside "$store" busybox ping -c 1 -W 2 "$overlay" >"$work/ping" || wrong "m4 is not in the mesh: $(cat "$work/ping")"
	leave m4
	next_deploy "$store"
	fault start m4
	within 30 on m4 machine ls || wrong "m4 does not start: $(grep "^m4 " "$work/lab.log" | tail -n 20)"
	becomes_whole
	inside "$store" busybox ping -c 1 -W 2 "$overlay" >"$work/ping" && wrong "it is still in the mesh: $(cat "$work/ping")"
	on m4 status >"$work/status" 2>&1
	grep -q '^  machine m4 cannot reach any other machine: .* was removed' "$work/status" ||
		wrong "its status does not say it: $(cat "$work/status")"
	fault kill m4
	reinstall m4
	invite "$store" >"$lab/m4/token"
	arrives m4
	finish 'm4 is removed while it is away, and returns: it is no member before it joins again'
}

# A file $work/clock-NAME gives the daemons of that machine a different clock.
clocks() {
	library=$(find /usr/lib -name libfaketimeMT.so.1 | head -n 1)
	[ -n "$library" ] || bail 'libfaketime is not installed: tests/setup/packages check'
	${CC:-cc} -D_GNU_SOURCE -shared -fPIC -O2 -o "$work/before-faketime.so" tests/lib/before-faketime.c || bail 'cc builds nothing'
	mkdir "$work/bin"
	cp "$BUILD/bin/ployzctl" "$BUILD/bin/ployz-volume" "$BUILD/bin/open-store" "$work/bin/"
	for program in "$BUILD/bin/meshd" "$BUILD/bin/leased" "$BUILD/bin/placerd" "$BUILD/bin/routed" "$BUILD/bin/dnsd" \
		"$BUILD/bin/agentd" "$BUILD/bin/certd" "$BUILD/bin/timerd" "$(command -v date)"; do
		cat >"$work/bin/${program##*/}" <<-END
		#!/bin/sh
		read -r name </proc/sys/kernel/hostname
		if [ -e "$work/clock-\$name" ]; then
			read -r FAKETIME <"$work/clock-\$name"
			export FAKETIME LD_PRELOAD="$work/before-faketime.so:$library" DONT_FAKE_MONOTONIC=1 FAKETIME_DONT_FAKE_MONOTONIC=1
		fi
		exec "$program" "\$@"
		END
		chmod 755 "$work/bin/${program##*/}"
	done
}

engine_kept
clocks
lab_program=$work/bin/ployzctl
lab_start 4 --engine "$work/engine"
diag "$(grep '^ready in' "$work/lab.log")"
said=''
finish 'four machines and a deploy over them'
invite "$store" --lifetime 1m >"$work/short"
short_since=$(uptime_s)
cases='tokens two_at_once slow_link returns_after_removal expired'
[ "${FAULTS-}" != whole ] || cases="$cases half_away other_address wrong_clock"
for one in ${ONLY-$cases}; do
	"$one"
done
done_testing
