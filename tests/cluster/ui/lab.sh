# shellcheck shell=dash
# shellcheck disable=SC2034,SC2154 # the libraries set and use the variables
# Three machines with Docker, and `drive SCRIPT`, which runs a script of this directory against them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/engine.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

lab=$ENGINE_TMPDIR/lab
export LAB_ENGINE=docker DOCKER_HOST="unix://$lab/m1/run/docker.sock"

drive() {
	HOME=$work WORK=$work PLOYZ_DIR=$lab GATEWAY=$(address m2) \
		NODE_PATH=$BUILD/browser/node_modules node "tests/cluster/ui/$1"
}

lab_start 3 --engine "$PWD/tests/cluster/volumes/engine" --forward none
within 60 engine_api GET /_ping >/dev/null || bail 'the engine of m1 does not answer'
