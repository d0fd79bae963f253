# shellcheck shell=dash
# shellcheck disable=SC2034,SC2154 # the libraries and the tests set and use the variables
# Machines with real engines, and the functions with which the tests of this directory act as their operators.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/engine.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/lib/commands.sh

lab=$ENGINE_TMPDIR/lab
image=localhost/site:1
export LAB_ENGINE=${LAB_ENGINE:-docker}

access_start() { # access_start COUNT
	lab_start "$1" --engine "$PWD/tests/cluster/volumes/engine" --forward none
	within 60 all_answer || bail "machines do not answer: $(cat "$work/answer")"
	at m1 engine_image "$image" || bail 'm1 takes no image'
}

add_key() { # add_key NAME OPTION…
	should ctl operator add "$@" --file "$work/$1.conf"
	lacks warning
}

set_secret() { # set_secret NS/NAME VALUE
	echo "$2" >"$work/value"
	should ctl secret set "$1" --file "$work/value"
}

lacks() { # lacks REGEX: the last command's output does not match.
	! grep -Eaq -e "$1" "$work/output" || wrong "unexpected '$1' in: $(grep -Ea -e "$1" "$work/output")"
}
