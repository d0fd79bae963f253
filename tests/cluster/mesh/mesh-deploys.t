#!/bin/sh
# test: long, 89 s
# Tests deploys to all machines of a cluster on this host, during which a machine loses power, hangs or is cut off in
# any phase. The cluster must be healthy after each case (`whole` in tests/lib/lab.sh).
#
#   ONLY='FAULT/MACHINE/PHASE[/THROUGH] …'   only these
#   FAULTS=whole   every fault at every phase; otherwise a selection
#   PART=I/N       of that matrix, every N-th case, beginning with the I-th
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

FAULTS_OF='kill pause cut reboot'
PHASES='lease head preview open list sweep plan lock claim prepare start manifest query commit confirm clean unlock release'

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"

# --- a fault in the middle of a deploy

# outcome_is_logged: checks that the deploy committed if and only if it reported so, and that `attach` agrees.
outcome_is_logged() {
	read_head shop
	committed=no
	[ "$head_deploy" != "$mid" ] || committed=yes
	case $outcome:$committed in
	0:no | 7:no | [4568]:yes) wrong "committed: $committed, and it ended with $outcome" ;;
	esac
	outcome_agrees "$mid" "$committed"
}

# case_of FAULT MACHINE PHASE [THROUGH]: the machine THROUGH executes the deploy.
case_of() {
	said='' through=${4:-$store}
	manifest_next "$work/mid.yaml"
	# shellcheck disable=SC2046
	traffic $(others "$2")
	: >"$PLOYZ_FAILPOINT/shop.$3"
	: >"$work/mid.out"
	on "$through" deploy -f "$work/mid.yaml" >"$work/mid.out" 2>&1 </dev/null &
	hand=$!
	end_later $hand
	soon 2000 held "$3" "$work/mid.out" || wrong "the rollout does not reach $3: $(cat "$work/mid.out")"
	mid=$(deploy_id "$work/mid.out")
	case $1 in
	reboot) fault kill "$2" && fault start "$2" ;;
	*) fault "$1" "$2" ;;
	esac
	died=$(centiseconds)
	rm -f "$PLOYZ_FAILPOINT/shop.$3"
	wait "$hand"
	outcome=$?
	said="$said after $(seconds $(($(centiseconds) - died)))"
	undo "$1" "$2"
	within 30 all_answer || wrong "machines do not answer: $(cat "$work/answer")"
	outcome_is_logged
	# A lease that could not be released without the store expires for other machines only after its term.
	[ "$2" = "$store" ] && next=$through || next=$store
	next_deploy "$next"
	becomes_whole
	# Requests that the machine was serving are lost: one for each connection.
	traffic_end 4
	[ -z "${SHOW-}" ] || diag "$(cat "$work/mid.out" "$work/next.out")"
	case_result "$1 $2 at $3, led by $through: that deploy $(outcome_text "$outcome")$said" "$work/mid.out"
}
engine_kept
lab_start 4 --engine "$work/engine"
diag "$(grep '^ready in' "$work/lab.log")"
said=''
next_deploy "$store"
becomes_whole 30
case_result "four machines and a deploy over them$said"

# Without the store, traffic continues, and commands that need the store report an error.
store_away() {
	said=''
	# shellcheck disable=SC2046 # a list of names
	traffic $(others "$store")
	fault "$1" "$store"
	manifest_next "$work/mid.yaml"
	away_since=$(centiseconds)
	on m2 deploy -f "$work/mid.yaml" >"$work/mid.out" 2>&1 </dev/null
	away_code=$?
	said="; a deploy ends with $away_code after $(seconds $(($(centiseconds) - away_since)))"
	case $away_code in
	3 | 8) ;;
	*) wrong 'the deploy does not fail for the lack of the store' ;;
	esac
	grep -Eq '^ployzctl: .*store' "$work/mid.out" || wrong "it does not name the store: $(cat "$work/mid.out")"
	on m2 status >"$work/status" 2>&1
	grep -Eq '^ +(also: )?store unreachable' "$work/status" || wrong "status does not say it: $(cat "$work/status")"
	undo "$1" "$store"
	next_deploy "$store"
	becomes_whole
	traffic_end 4
	case_result "$1 $store, which has the store$said" "$work/mid.out"
}

# Each other machine reports an offline machine as one problem, which disappears when it returns.
named_alone() {
	for member in $(others "$1"); do
		problems_of "$member" | grep -v "^  also: instance .* on machine $1 unknown: " >"$work/problems"
		[ "$(grep -c '' "$work/problems")" -eq 1 ] && grep -q "^machine $1 does not answer\(: \| (it runs \)" "$work/problems" || return
	done
}
status_names() {
	said=''
	# shellcheck disable=SC2046 # a list of names
	traffic $(others "$2")
	fault "$1" "$2"
	within 20 named_alone "$2" || wrong "status says: $(cat "$work/problems")"
	undo "$1" "$2"
	becomes_whole
	traffic_end 4
	case_result "$1 $2: status names it, and only that$said"
}

matrix() {
	matrix_machine=2
	for phase in $PHASES; do
		for matrix_fault in $FAULTS_OF; do
			echo "$matrix_fault/m$matrix_machine/$phase/m$((matrix_machine % 4 + 1))"
			matrix_machine=$((matrix_machine % 4 + 1))
		done
		# Each machine gets each fault.
		matrix_machine=$((matrix_machine % 4 + 1))
	done | sed -n "$(echo "${PART-1/1}" | tr / '~')p"
}
run_cases() {
	for one; do
		# shellcheck disable=SC2046 # its parts
		case_of $(echo "$one" | tr / ' ')
	done
}

# shellcheck disable=SC2046,SC2086 # lists of cases
if [ -n "${ONLY-}${PART-}" ]; then
	run_cases ${ONLY:-$(matrix)}
else
	status_names cut m3
	store_away kill
	if [ "${FAULTS-}" = whole ]; then
		store_away pause
		store_away cut
		run_cases $(matrix)
	else
		case_of reboot m2 prepare
		case_of kill m3 commit m2
	fi
fi
done_testing
