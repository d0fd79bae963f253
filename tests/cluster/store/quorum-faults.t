#!/bin/sh
# test: long, 132 s
# A store's machine loses its power, hangs or is cut off at a step of a deploy, a join, a removal, a migration or a
# recovery; or all machines lose their power. `case_end` in tests/lib/quorum.sh checks the invariants afterwards. m1 has
# the instances and no store; the stores are on m2 to m5.
#
#   FAULTS=whole   every fault at every step, on one store after the other; the two versions of nats-server share them
#   FAULTS=every   the same on each store with each version, which takes hours
#   PART=I/N       of these, every N-th, beginning with the I-th
#   ONLY='KIND/STEP/FAULT/STORE …'   only these; STORE counts from 1, the coordinator first
. tests/lib/quorum.sh

DEPLOY='lease head preview open list sweep plan lock claim prepare start manifest query commit confirm clean unlock release'
JOIN='invited admitted'
REMOVAL='lease transition add join step-down remove scale replicas prune decide spread attach confirm record release'
GROWTH='lease announce start idle inspect pause settle save switch join load scale replicas flush decide spread attach record release'
SHRINKING='lease announce start idle inspect pause settle save switch load flush decide spread attach record release'
LARGE='load scale step-down restart verify decide' # the new stores do not sync until they are restarted
[ "$version" = "$oldest" ] || LARGE="$LARGE vacate reopen recheck"
RECOVERY='announce save switch load flush decide spread attach record'
[ "$version" = "$oldest" ] || SHRINKING="$SHRINKING restart" RECOVERY="$RECOVERY restart"
ABSENCE_S=8 # longer than the servers need to detect a fault

lab_of= adjective=
# open_lab MACHINES: reuses the lab of the previous case if it has this size.
open_lab() {
	[ "$lab_of" != "$1" ] || return 0
	quorum_lab "$1" m1
	should_on m1 quorum replace m1 --with m2
	lab_of=$1
}
# prepare MACHINES STORES
prepare() {
	open_lab "$1"
	candidates=$(others m1 | sed 's/m[0-9]/--with &/g')
	# shellcheck disable=SC2086 # a list of options
	should_on m1 quorum set "$2" $candidates
	on m1 quorum show >"$work/shown" 2>&1
	grep -q '^the store runs on m[0-9]' "$work/shown" || wrong "quorum show names no store: $(cat "$work/shown")"
	case_begin
}
nth() { # nth N WORD…
	shift "$1"
	echo "$1"
}

# hold FAILPOINT MACHINE VERB…: runs the command until it reaches that failpoint.
hold() {
	holding=$PLOYZ_FAILPOINT/$1
	shift
	: >"$holding"
	on "$@" >"$work/mid.out" 2>&1 </dev/null &
	hand=$!
	end_later $hand
	within 60 grep -Eq "(failpoint|before phase) ${holding##*.}\$" "$work/mid.out" || wrong 'the command does not reach its failpoint'
}

# interrupt FAULT MACHINE: injects the fault, lets the command continue, and sets $outcome to its exit code.
interrupt() {
	if [ "$1" = power ]; then
		traffic_end 0
		for member in $members; do
			fault kill "$member"
		done
		rm "$holding"
		kill "$(pgrep -P "$hand")"
		for member in $members; do
			fault start "$member"
		done
		all_write
		becomes_whole 90
		traffic m1
	else
		fault "$1" "$2"
		rm "$holding"
		within "$ABSENCE_S" gone "$hand"
		undo "$1" "$2"
		# The command's bus was on the failed machine.
		[ "$1 $2" != "kill ${3-}" ] || kill "$(pgrep -P "$hand")"
	fi 2>/dev/null
	within 180 gone "$hand" || { wrong 'the command does not end' && kill "$(pgrep -P "$hand")"; }
	wait "$hand"
	outcome=$?
}

# --- the kinds of case; each takes STEP FAULT STORE

# The first store is the leader. The deploy must finish by itself.
deploying() {
	prepare 4 3
	victim=$(leader)
	# shellcheck disable=SC2046 # a list of names
	victim=$(nth "$3" "$victim" $(seats | sed "s/$victim//"))
	manifest_next "$work/mid.yaml"
	hold "shop.$1" m1 deploy -f "$work/mid.yaml"
	fault "$2" "$victim"
	rm "$holding"
	wait "$hand" || wrong "the deploy ends with $?"
	undo "$2" "$victim"
	case_end "$2 store $3 at $1 of a deploy"
}

spare() {
	others m1 | tr ' ' '\n' | grep -vxE "$(seats | tr ' ' '|')"
}

# A reboot of the issuer invalidates the token, so that store is disturbed only after the admission.
join() {
	prepare 5 3
	joining=$(spare)
	# shellcheck disable=SC2046 # a list of names
	victim=$(nth "$3" $(seats)) issuer=$(nth 1 $(seats))
	# shellcheck disable=SC2046
	[ "$1 $3" != 'invited 1' ] || issuer=$(nth 2 $(seats))
	should_on m1 machine rm --force --yes "$joining"
	: >"$PLOYZ_FAILPOINT/bus-$joining"
	reinstall "$joining"
	token=$(on "$issuer" machine invite 2>/dev/null)
	[ "$1" != invited ] || fault "$2" "$victim"
	echo "$token" >"$lab/$joining/token"
	within 60 test -e "$lab/$joining/state/meshd/store.json" || wrong "$joining is not admitted"
	[ "$1" != admitted ] || fault "$2" "$victim"
	rm "$PLOYZ_FAILPOINT/bus-$joining"
	arrives "$joining"
	undo "$2" "$victim"
	case_end "$2 store $3 when a machine is $1"
}

# Store 3 is removed; store 4 is its replacement.
removal() {
	prepare 5 3
	replacement=$(spare)
	# shellcheck disable=SC2046 # a list of names
	victim=$(nth "$3" $(seats) "$replacement") leaving=$(nth 3 $(seats))
	hold "_cluster.$1" m1 machine rm --force --yes "$leaving" --with "$replacement"
	interrupt "$2" "$victim"
	[ "$outcome" -eq 0 ] || eventually m1 machine rm --force --yes "$(id_of "$leaving")" --with "$replacement"
	members=$(others "$leaving")
	# shellcheck disable=SC2046
	expect_seats $(others m1)
	rejoin "$leaving"
	case_end "$2 store $3 at $1 of a removal, which ends with $outcome"
}

# migration FROM TO STEP FAULT STORE: one of the two generations must be complete afterwards, and the exit code shows
# which.
migration() {
	prepare 4 "$1"
	first=$(seats | cut -d ' ' -f 1)
	# shellcheck disable=SC2046,SC2086 # lists
	victim=$(nth "$5" "$first" $(others m1 | sed "s/$first//")) && hold "_cluster.$3" m1 quorum set "$2" $candidates
	interrupt "$4" "$victim"
	eventually m1 quorum show
	size=$(seats | wc -w)
	case $outcome:$size in
	"0:$1" | "6:$2") wrong "the command ends with $outcome, and there are $size stores" ;;
	esac
	[ "$4" = power ] && what='power cut' || what="$4 store $5"
	case_end "$what at $3 of a ${adjective}migration from $1 to $2 stores, which leaves $size"
}
growth() {
	migration 1 3 "$@"
}
large() {
	lab_of=
	open_lab 4
	fill_store
	adjective='large '
	growth "$@"
	lab_of= adjective=
}
shrinking() {
	migration 3 1 "$@"
}

# The only new store loses its power, and with it the entries that were not on its disk yet.
unflushed() {
	prepare 4 1
	first=$(seats) victim=$(spare | head -n 1)
	hold "_cluster.$1" m1 quorum replace "$first" --with "$victim"
	fault kill "$victim"
	within 30 eval "! boot_pid $victim"
	find "$lab/$victim/state/store" -name '*.blk' -exec truncate -s 0 {} +
	fault start "$victim"
	rm "$holding"
	! wait "$hand" || wrong 'the migration succeeds'
	expect_seats "$first"
	case_end "the new store loses its files at $1 of a migration"
}

# A stream is left with two replicas, as when nats-server 2.10 finds no server for those of a removed one.
unassigned() {
	prepare 5 3
	first=$(seats | cut -d ' ' -f 1) replacement=$(spare)
	hold "_cluster.$1" m1 quorum replace "$(seats | cut -d ' ' -f 3)" --with "$replacement"
	within 20 loses_replica || wrong "the replica cannot be removed: $(cat "$work/must.out")"
	rm "$holding"
	wait "$hand" || wrong "the change ends with $?"
	case_end "a stream lacks a replica at $1 of a replacement"
}
loses_replica() {
	ask_store "$first" admin '$JS.ployz.API.STREAM.PEER.REMOVE.PLOYZ_INTENT' \
		"{\"peer\":\"$(store_setting "$replacement" server_name)\"}"
	grep -Eq 'peer remap failed|peer not a member' "$work/must.out"
}
# ask_store MACHINE USER SUBJECT BODY: writes the answer of MACHINE's store to $work/must.out.
ask_store() {
	inside "$1" bus "nats://$(store_setting "$1" listen)" \
		"$2:$(sed -n 's/^password = //p' "$lab/$1/etc/credentials/admin.conf")" \
		request "$3" "$4" >"$work/must.out" 2>&1
}

# The new store leads the meta group when the old one is removed. With nats-server 2.15, a store that restored a stream
# would ignore this reassignment if the migration had not updated the stream. Every replacement updates the streams too,
# so this case needs a new lab.
newcomer() {
	lab_of=
	prepare 5 3
	first=$(seats | cut -d ' ' -f 1) replacement=$(spare)
	hold "_cluster.$1" m1 quorum replace "$(seats | cut -d ' ' -f 3)" --with "$replacement"
	within 30 leads_meta_group "$replacement" || wrong "$replacement does not become the meta leader"
	rm "$holding"
	wait "$hand" || wrong "the change ends with $?"
	case_end "the new store leads the meta group at $1 of a replacement"
}
# Succeeds if MACHINE's store leads the meta group; otherwise requests its election. Version 2.10 cannot prefer a server.
leads_meta_group() {
	server=$(store_setting "$1" server_name)
	placement="{\"placement\":{\"preferred\":\"$server\"}}"
	[ "$version" != "$oldest" ] || placement=
	ask_store "$first" system '$SYS.REQ.SERVER.PING.JSZ' '{"leader_only":true}' || return
	! grep -q "\"leader\":\"$server\"" "$work/must.out" || return 0
	ask_store "$first" system '$JS.API.META.LEADER.STEPDOWN' "$placement"
	return 1
}

# A coordinator returns and undoes its migration while that of another machine has paused the store.
overtaken() {
	prepare 4 3
	first=$(seats | cut -d ' ' -f 1) second=$(seats | cut -d ' ' -f 2)
	hold _cluster.lease m1 quorum set 1 --with "$first"
	fault kill "$first"
	kill "$(pgrep -P "$hand")"
	within 30 eval "! boot_pid $first"
	rm "$holding"
	manifest_next "$work/mid.yaml"
	eventually m1 deploy -f "$work/mid.yaml"
	hold "_cluster.$1" m1 quorum set 1 --with "$second"
	fault start "$first"
	! happens 20 counts_beyond m1 "$(($(counted acked m1) + 1))" || wrong 'the paused store takes entries'
	rm "$holding"
	wait "$hand" || wrong "the migration ends with $?"
	case_end "an earlier coordinator returns at $1 of a migration"
}

is_lost() {
	on "$1" recover 2>&1 </dev/null | grep -q 'confirmation is required'
}
is_recovered() {
	[ "$(seats "$1")" = "$1" ] || try "$1" recover --yes
}
# Two stores are lost, and return when the third has recovered.
recovery() {
	prepare 4 3
	# shellcheck disable=SC2046 # a list of names
	survivor=$(nth "$3" $(seats))
	dead=$(seats | sed "s/$survivor//")
	for member in $dead; do
		fault kill "$member"
	done
	within 60 is_lost "$survivor" || wrong "recover is refused: $(on "$survivor" recover 2>&1 </dev/null)"
	hold "_cluster.$1" "$survivor" recover --yes
	interrupt "$2" "$survivor" "$survivor"
	within 90 is_recovered "$survivor" || wrong "it cannot recover: $(cat "$work/must.out")"
	for member in $dead; do
		fault start "$member"
	done
	expect_seats "$survivor"
	case_end "$2 store $3 at $1 of its recovery" may-lose
}

# One store is lost, and another one does not vote although its machine answers.
unelected() {
	prepare 4 3
	# shellcheck disable=SC2046 # the machines
	set -- $(seats)
	silent=$(cat "$lab/$2/run/store.pid") waiting=$(cat "$lab/$3/run/store.pid")
	inside "$2" kill -STOP "$silent" || wrong "cannot stop the store of $2"
	fault kill "$1"
	within 90 says "^$3 .*the store on this machine has no leader; restarting it" || wrong "$3 requests no restart"
	within 30 has_other_store "$3" "$waiting" || wrong "the store of $3 is not restarted"
	inside "$2" kill -CONT "$silent"
	eventually "$host" machine label "$host" elected=yes
	undo kill "$1"
	case_end 'a store without a leader is restarted while a majority of the machines answers'
}
has_other_store() { # has_other_store MACHINE PID
	grep -qsvx "$2" "$lab/$1/run/store.pid"
}

# --- the cases

# matrix KIND STEPS STORES FAULT…
matrix() {
	kind=$1 steps=$2 stores=$3 row=0
	shift 3
	[ "$version" = "$oldest" ] && share=0 || share=1
	for step in $steps; do
		row=$((row + 1)) turn=$row
		for one; do
			turn=$((turn + 1))
			if [ "$FAULTS" = every ]; then
				seq -f "$kind/$step/$one/%g" "$([ "$one" = power ] && echo 1 || echo "$stores")"
			elif [ $((turn % 2)) -eq "$share" ]; then
				echo "$kind/$step/$one/$(((turn + turn / 12) % stores + 1))"
			fi
		done
	done
}

cases() {
	case ${FAULTS-}:$version in
	:"$oldest") echo growth/decide/power/1 deploying/commit/kill/1 unelected ;;
	:*) echo newcomer/remove removal/remove/kill/3 ;;
	*)
		matrix growth "$GROWTH" 3 kill pause cut power
		matrix shrinking "$SHRINKING" 3 kill pause cut power
		printf '%s\n' unflushed/flush overtaken/switch
		matrix deploying "$DEPLOY" 3 kill pause cut
		matrix recovery "$RECOVERY" 3 kill pause cut
		matrix removal "$REMOVAL" 4 kill pause cut
		matrix join "$JOIN" 3 kill pause cut
		[ "$version" != "$oldest" ] || printf '%s\n' unassigned/scale unelected
		echo newcomer/remove
		matrix large "$LARGE" 3 kill power
		;;
	esac | sed -n "$(echo "${PART-1/1}" | tr / '~')p"
}

for one_case in ${ONLY:-$(cases)}; do
	# shellcheck disable=SC2046 # its parts
	set -- $(echo "$one_case" | tr / ' ')
	"$@" || lab_of=
done
done_testing
