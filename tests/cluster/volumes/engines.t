#!/bin/sh
# test: long, 33 s; needs: clients
# Moves a volume from Docker to Podman and back, while the service acknowledges writes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/cluster/volumes/service.sh

# attributes: prints the owner and the mode of everything in the live copy.
attributes() {
	find "$(data_dir "$(live mixed)")" -printf '/%P %U:%G %m\n' | sort
}

# engine_of MACHINE: prints the name of the engine that answers there.
engine_of() {
	DOCKER_HOST=unix://$lab/$1/run/docker.sock engine_api GET /version | grep -q Podman && echo Podman || echo Docker
}

moves_to() { # moves_to MACHINE ENGINE
	[ "$(engine_of "$1")" = "$2" ] || bail "$1 does not run $2"
	attributes >"$work/before"
	migrates mixed "$1"
	attributes | diff "$work/before" - >"$work/difference" || wrong "owners or modes differ: $(cat "$work/difference")"
	prunes mixed
	case_result "a volume moves to $2 with its owners and modes"
}

machines_start 2 --engine "$PWD/tests/cluster/volumes/engine"
journal_manifest mixed m1 >"$work/mixed.yaml"
journal_deploy mixed <"$work/mixed.yaml"
journal_manifest mixed 'm1, m2' >"$work/mixed.yaml"
journal_deploy mixed <"$work/mixed.yaml"
writer_start mixed
judge_serves mixed 30
ballast mixed 1024
data=$(data_dir "$(live mixed)")
install -d -o 11 -g 12 -m 2750 "$data/directory"
install -o 13 -g 14 -m 4711 /dev/null "$data/directory/program"
moves_to m2 Podman
moves_to m1 Docker

# Without `owner` and `perm`, nothing restores the top directory, so the migration itself must keep it.
sed 's/^volumes: .*/volumes: {data: {}}/' "$work/mixed.yaml" | journal_deploy mixed
data=$(data_dir "$(live mixed)")
chown 4321:5678 "$data"
chmod 2770 "$data"
moves_to m2 Podman
moves_to m1 Docker
done_testing
