#!/bin/sh
# A deploy and a rollback on the fake engine, with programs for arm64.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

deploy() { # deploy VERSION
	printf 'namespace: shop\nservices:\n  web: {image: "shop:%s", replicas: 2}\n' "$1" | ctl deploy -f -
}

images() {
	ctl ps | awk '$5 == "ready" { print $8 }' | xargs
}

for program in "$BUILD"/bin/*; do
	like "$(readelf --file-header "$program")" 'Machine: +AArch64' "${program##*/} is a program for arm64"
done
engine_start_fake || bail "$(cat "$work/engine.log")"
# qemu-user has no netlink for the packet filter. Without this capability, `ployzctl dev` does not use the filter.
cluster_prefix='setpriv --bounding-set -net_admin'
cluster_start
ok 'a deploy' deploy 1
ok 'a second deploy' deploy 2
is "$(images)" 'shop:2 shop:2' '  replaces both replicas'
ok 'a rollback' ctl rollback shop
is "$(images)" 'shop:1 shop:1' '  brings the first image back'
ok 'status finds no problem' within 60 ctl status
done_testing
