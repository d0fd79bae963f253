# shellcheck shell=sh
# shellcheck disable=SC2154 # the fixture sets the variables
# Runs `ployzctl dev --machines 3` of a release or of this tree on one directory, with the fake engine.

[ -n "${APART-}" ] || bail 'cannot create namespaces'
dir=$work/lab
: "${TESTED:=$BUILD}"

# lab_launch BUILD [DIRECTORY]: the directory is put first in $PATH.
lab_launch() {
	programs=$1/bin
	start_patience=60 start "$work/lab.log" env PATH="${2:+$2:}$PATH" "$programs/ployzctl" dev --machines 3 --engine fake \
		--dir "$dir" --forward 127.0.0.1:9
	lab_pid=$started
}

lab_is_settled() {
	gone "$lab_pid" || grep -q '^ready' "$work/lab.log"
}

# lab_start NAME BUILD [DIRECTORY]: ends the test unless the cluster becomes ready.
lab_start() {
	lab_launch "$2" "${3-}"
	within 120 lab_is_settled
	ok "$1" grep -q '^ready' "$work/lab.log" || bail "$(tail -n 20 "$work/lab.log")"
}

lab_stop() {
	end_pid "$lab_pid" 60
	rm "$work/lab.log"
}

lab_cut_power() {
	for machine in m1 m2 m3; do
		ctl dev kill $machine >/dev/null || bail "cannot turn $machine off"
	done
	lab_stop
}

ctl() {
	"$programs/ployzctl" --dir "$dir" "$@"
}
