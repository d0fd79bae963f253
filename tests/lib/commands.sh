# shellcheck shell=dash
# shellcheck disable=SC2034,SC2154 # the libraries and the tests set and use the variables
# Runs the commands of operators on a lab, and records their problems for the case. Sourced after lab.sh.

ctl() {
	on m1 "$@"
}
key() { # key OPERATOR VERB…
	local name="$1"
	shift
	ployzctl --context "$work/$name.conf" "$@"
}
at() { # at MACHINE FUNCTION…: runs a function of tests/lib/engine.sh on that machine's engine.
	DOCKER_HOST=unix://$lab/$1/run/docker.sock
	shift
	"$@"
}

prints() { # prints REGEX: the last command's output matches.
	grep -Eq -e "$1" "$work/output" || wrong "expected '$1' in: $(cat "$work/output")"
}
fails() { # fails REGEX COMMAND…
	local reason="$1"
	shift
	! "$@" >"$work/output" 2>&1 </dev/null || wrong "$* succeeded: $(cat "$work/output")"
	prints "$reason"
}

prepared() { # prepared WHAT: ends the test if a `should` has failed.
	[ -z "$problems" ] || bail "cannot prepare $1: $(echo "$problems" | tr '\n' ' ')"
}
