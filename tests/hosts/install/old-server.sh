# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# What the tests of old servers share: Compose on m1, and a CA on m4. Sourced after tests/hosts/install/install.sh.
. tests/cluster/https/supply.sh

compose() { # compose PROJECT ARGUMENT…
	compose_project=$1
	shift
	on m1 env -C "/srv/$compose_project" DOCKER_BUILDKIT=0 docker-compose "$@"
}

must() {
	"$@" >"$work/out" 2>&1 || bail "$*: $(cat "$work/out")"
}

