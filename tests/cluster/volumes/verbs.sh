# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# Runs the verbs for data as a user would, and reads the results through the gateway. Sourced after tests/lib/crash.sh.
# Each function records what it finds with `wrong`, and leaves the command's output in $work/out.

succeeds() { # succeeds ARGUMENT…
	ctl "$@" >"$work/out" 2>&1 </dev/null || wrong "$* ends with $?: $(cat "$work/out")"
}

commits() { # commits ARGUMENT…; the old container stays, so the clean-up may be pending.
	ctl "$@" >"$work/out" 2>&1 </dev/null
	code=$?
	[ "$code" -eq 0 ] || [ "$code" -eq 7 ] || wrong "$* ends with $code: $(cat "$work/out")"
}

is_unlisted() { # is_missed MACHINE: the others have noticed that it does not answer.
	ctl volume ls 2>&1 | grep -q "copies on machine $1"
}

said() { # said REGEX: the output, joined to one line, matches.
	tr -s '\n ' ' ' <"$work/out" | grep -Eq -e "$1" || wrong "the output does not match $1: $(cat "$work/out")"
}

# is_refused CODE REGEX ARGUMENT…: ployzctl exits with CODE, prints the reason and the next step, and keeps all copies.
# Its input is the file $input.
is_refused() {
	refused_code=$1 refused_pattern=$2
	shift 2
	ctl volume ls -o wide 2>&1 </dev/null | awk '{ print $1, $2, $3, $NF }' >"$work/copies-before"
	ctl "$@" >"$work/out" 2>&1 <"${input:-/dev/null}"
	code=$?
	[ "$code" -eq "$refused_code" ] || wrong "$* ends with $code instead of $refused_code"
	said "$refused_pattern.*(; | next )"
	within 30 has_same_copies || wrong "$* changes the copies: $(has_same_copies)"
}

has_same_copies() {
	ctl volume ls -o wide 2>&1 </dev/null | awk '{ print $1, $2, $3, $NF }' | diff "$work/copies-before" -
}

append() { # append HOST LINE [VOLUME]
	[ "$(get "$1" "/append/$2/${3:-data}/journal")" = stored ] || wrong "$1 does not store $2"
}

shows() { # shows HOST PATH WORDS
	shown=$(get "$1" "$2" | xargs)
	[ "$shown" = "$3" ] || wrong "$1$2 has '$shown' instead of '$3'"
}

has_lines() { # has_lines HOST WORDS [VOLUME]
	shows "$1" "/file/${3:-data}/journal" "$2"
}

reports() { # reports KIND: `doctor` finds such a problem.
	ctl doctor --json >"$work/out" 2>&1 </dev/null
	[ $? -eq 1 ] && grep -q "\"kind\":\"$1\"" "$work/out"
}

is_healthy() {
	ctl doctor >"$work/out" 2>&1 </dev/null
}

exits_with() { # exits_with CODE ARGUMENT…
	exits_code=$1
	shift
	ctl "$@" >"$work/out" 2>&1 </dev/null
	code=$?
	[ "$code" -eq "$exits_code" ] || wrong "$* ends with $code instead of $exits_code: $(cat "$work/out")"
}
