#!/bin/sh
# test: long, 29 s; needs: clients other-debians
# Images whose layers containerd's store keeps in zstd, or has not downloaded, are uploaded and copied to an older Docker.
# A backup reads the same export as a copy.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh
. tests/hosts/platforms/registry.sh

ARCHITECTURE=$(dpkg --print-architecture)

m1_docker() {
	docker -H "unix://$lab/m1/run/docker.sock" "$@"
}

# pull NAME: publishes an image with two layers, and lets m1 pull it.
pull() {
	registry_publish "$1" 1 "$1" "$ARCHITECTURE"
	should m1_docker pull "$registry/$1:1"
}

# is_copied NAME: m2 runs the image, although the registry is gone.
is_copied() {
	web "$1" "$registry/$1:1" 'm1, m2'
	should ctl deploy -f "$work/$1.yaml"
	prints 'from machine m1'
	should fetch m2 "$1.test" /file/www/version
	prints "^$1 "
}

# load_base TEXT: gives m1 the image localhost/TEXT:1, whose layer is uncompressed as after an upload.
load_base() {
	image_layer "$registry_base" "$1"
	printf '{"architecture":"%s","os":"linux","rootfs":{"type":"layers","diff_ids":["%s"]}}' \
		"$ARCHITECTURE" "$(digest_of "$registry_base")" >"$work/config"
	printf '[{"Config":"config","RepoTags":["localhost/%s:1"],"Layers":["base.tar"]}]' "$1" >"$work/manifest.json"
	tar -C "$work" -cf "$work/load.tar" config manifest.json base.tar
	should m1_docker load -i "$work/load.tar"
}

hosts_start 'containerd docker'
ip address add 192.0.2.1/32 dev lo
registry_start 192.0.2.1:5000
registry_base=$work/base.tar
load_base base
pull shared
image_layer "$registry_base" other
registry_packer=zstd pull packed
end_pid "$registry_pid"

is_copied shared
! m1_docker images --all --tree | grep unknown/unknown >&2 || wrong 'the temporary index is left'
case_result 'a pulled image that shares a layer with an uploaded one is exported'

is_copied packed
case_result 'layers in zstd are copied to an older Docker'

station=$ENGINE_TMPDIR/station/run/docker.sock
mkdir -p "$work/app" "${station%/*}"
start "$work/station.log" unshare --mount sh -ec 'mount -t tmpfs tmpfs /run; exec "$@"' sh "$PWD/tests/hosts/engine" "$station" containerd
within 90 engine_answers "unix://$station" || bail "the workstation's engine does not start: $(cat "$work/station.log")"
registry_start "$registry"
printf 'FROM %s/packed:1\nCOPY Dockerfile /\n' "$registry" >"$work/app/Dockerfile"
echo '{name: shop, services: {web: {build: ., command: [/bin/testsvc], x-ployz: {placement: {machines: [m2]}}}}}' >"$work/app/compose.yaml"
should on m2 operator add ci --namespaces shop --file "$work/ci.conf"
should env -C "$work/app" DOCKER_HOST="unix://$station" DOCKER_BUILDKIT=0 ployzctl --context "$work/ci.conf" deploy
prints '^sent .* 3 of 3 layers'
case_result 'a narrow key uploads a build with layers in zstd'
done_testing
