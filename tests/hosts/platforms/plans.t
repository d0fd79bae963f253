#!/bin/sh
# test: long, 38 s; needs: clients other-debians
# A plan uses what the cluster knows: the newest build of a tag, a full disk, and limits that a kernel lacks.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

. tests/hosts/platforms/registry.sh

has_version() { # has_version TEXT
	should fetch m1 shop.test /file/etc/version
	prints "^$1\$"
}

disks_make m2
hosts_start 'docker docker'
web shop localhost/shop:1 m1
should at m1 engine_image localhost/shop:1 first
should ctl deploy -f "$work/shop.yaml"
should at m2 engine_image localhost/shop:1 second
should on m1 image push localhost/shop:1
prints 'm2: left out: it has a newer build'
should on m1 deploy -f "$work/shop.yaml"
has_version second
changes_nothing "$work/shop.yaml"
case_result 'a new build on m2 is deployed through m1'

should ctl rollback shop --yes
has_version first
case_result 'a rollback returns to the older build'

# m2 keeps its older build under that name, because its full disk gets no spare copy.
should at m1 engine_image localhost/shop:1 third
disk_fill m2
should on m2 deploy -f "$work/shop.yaml"
disk_free m2
has_version third
should at m1 engine_api POST '/images/localhost/shop:1/tag?repo=localhost/kept&tag=1'
should at m1 engine_api DELETE /images/localhost/shop:1
should on m2 deploy -f "$work/shop.yaml"
prints 'older build'
has_version third
case_result 'an older build under the same name is named, and not deployed'

should at m1 engine_image localhost/aside:1 old
should at m1 engine_image localhost/moved:1 new
web moved localhost/moved:1 m1
should ctl deploy -f "$work/moved.yaml"
sed -i 's/machines: .m1./machines: [m1, m2]/' "$work/moved.yaml"
should ctl deploy -f "$work/moved.yaml"
should ctl migrate moved/web --to m2 --yes
should at m1 engine_api POST '/images/localhost/aside:1/tag?repo=localhost/moved&tag=1'
web beside localhost/moved:1 m2
should ctl deploy -f "$work/beside.yaml"
changes_nothing "$work/moved.yaml"
case_result 'after a migration, the deploy of another namespace does not bring back an older build'

# reproducible MACHINE TEXT: loads a build of localhost/same:1 that claims the same time as all others.
reproducible() {
	mkdir -p "$work/load"
	image_layer "$work/load/layer.tar" "$2"
	printf '{"architecture":"%s","os":"linux","created":"1980-01-01T00:00:00Z","rootfs":{"type":"layers","diff_ids":["%s"]}}' \
		"$(dpkg --print-architecture)" "$(digest_of "$work/load/layer.tar")" >"$work/load/config"
	echo '[{"Config":"config","RepoTags":["localhost/loaded:1"],"Layers":["layer.tar"]}]' >"$work/load/manifest.json"
	tar -C "$work/load" -cf "$work/load.tar" .
	should at "$1" engine_api POST /images/load -H 'Content-Type: application/x-tar' --data-binary "@$work/load.tar"
	should at "$1" engine_api POST '/images/localhost/loaded:1/tag?repo=localhost/same&tag=1'
}

web same localhost/same:1 'm1, m2'
for version in good bad; do
	reproducible m1 $version
	should ctl deploy -f "$work/same.yaml"
done
should ctl rollback same --yes
reproducible m2 fixed
should ctl deploy -f "$work/same.yaml"
should fetch m1 same.test /file/www/version
prints '^fixed$'
changes_nothing "$work/same.yaml"
case_result 'among builds with the same time, a rollback does not bring back the one that it replaced'

disk_fill m2
web full localhost/kept:1 m2
refuses ctl plan -f "$work/full.yaml"
prints 'disk of its container engine is full'
sed -i 's/machines: .m2./machines: [m1, m2]/; s/replicas: 1/replicas: 2/' "$work/full.yaml"
should ctl deploy -f "$work/full.yaml"
disk_free m2
case_result 'a machine with a full disk gets no slot'

web small localhost/kept:1 m1 'resources: {memory: 16M}'
should ctl deploy -f "$work/small.yaml"
if at m1 engine_api GET /info | grep -q '"MemoryLimit":false'; then
	prints 'warning: .*`resources.memory` is not enforced on machine m1'
else
	refuses grep 'not enforced' "$work/output"
fi
case_result 'the plan warns if and only if the kernel cannot limit memory'
done_testing
