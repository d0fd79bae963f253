# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the libraries and the tests set and use the variables
# Starts two machines, m1 with Docker and m2 with Podman, and deploys namespace shop: the service `docker` on m1 and
# `podman` on m2. `use ENGINE` then selects one, which the commands reach through the other machine.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/lib/lab.sh

lab=$ENGINE_TMPDIR/lab
export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"

use() {
	engine=$1 service=shop/$1 machine=m1 other=m2
	[ "$1" = docker ] || machine=m2 other=m1
	export PLOYZ_DIR="$lab/$other"
	echo "# $1"
}

service_on() { # service_on MACHINE
	cat <<-END
	{image: "ployz-hello:1", placement: {machines: [$1]}, ports: {http: {port: 8080}}, stop_grace: 1s,
	     env: {SAY: $1, PASSWORD: {secret: password}}, files: {/run/password: {secret: password}},
	     mounts: [{volume: data-$1, target: /data}, {tmpfs: 1M, target: /scratch}]}
	END
}

# sleepers NUMBER: counts the processes `sleep NUMBER` of all machines.
sleepers() {
	pgrep -cfx "(/bin/)?sleep $1"
}
sleeps() {
	[ "$(sleepers "$1")" -gt 0 ]
}
has_ended() {
	[ "$(sleepers "$1")" -eq 0 ]
}
has_no_one_off() {
	curl -sSf --max-time 30 --unix-socket "$lab/$machine/run/docker.sock" 'http://engine/containers/json?all=1' >"$work/containers" &&
		! grep -o '\.-1\.run-[a-z0-9]*' "$work/containers"
}

# forward_start ARGUMENT…: starts `port-forward`, and sets $forwarded to its address.
forward_start() {
	start "$work/forward.log" ployzctl port-forward "$@"
	within 60 grep -q '^forwarding' "$work/forward.log" || bail "$(cat "$work/forward.log")"
	forwarded=$(awk '{ print $2; exit }' "$work/forward.log")
}

lab_start 2 --engine "$PWD/tests/cluster/volumes/engine"
cat >"$work/shop.yaml" <<END
namespace: shop
services:
  docker: $(service_on m1)
  podman: $(service_on m2)
volumes: {data-m1: {}, data-m2: {}}
END
{
	PLOYZ_DIR=$lab examples/image && within 60 on m1 status && on m1 image push ployz-hello:1 &&
		echo sesame | on m1 secret set shop/password && on m1 deploy -f "$work/shop.yaml"
} >"$work/out" 2>&1 || bail "cannot deploy: $(cat "$work/out")"
