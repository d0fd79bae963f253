#!/bin/sh
# test: long, 57 s; needs: clients other-debians
# What an image name means in a cluster of two architectures, with a real registry. m3 only claims to be arm64.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

. tests/hosts/platforms/registry.sh

# runs NAMESPACE TEXT…: these are the versions that its instances have.
runs() {
	runs_ns=$1
	shift
	for _ in $(seq 12); do
		fetch m1 "$runs_ns.test" /file/www/version
	done 2>&1 | sort -u >"$work/versions"
	[ "$(cat "$work/versions")" = "$(printf '%s\n' "$@" | sort)" ] || wrong "$runs_ns runs: $(cat "$work/versions")"
}

ip address add 192.0.2.1/32 dev lo
registry_start 192.0.2.1:5000
hosts_start 'podman-5 containerd arm64'

registry_publish shop 1 one amd64 arm64
first=$index
web shop "$registry/shop:1" m1
should ctl deploy -f "$work/shop.yaml"
should ctl --json ns show shop
prints "shop@$first"
case_result 'an image that Podman has pulled is identified by its index'

registry_publish shop 1 two amd64 arm64
web shop "$registry/shop:1" 'm1, m2, m3'
should ctl deploy -f "$work/shop.yaml"
runs shop 'one amd64' 'one arm64'
case_result 'imitated arm64: each machine gets its variant of that index, although the tag has moved'

changes_nothing "$work/shop.yaml"
case_result 'imitated arm64: an unchanged manifest changes nothing'

web shop "$registry/shop:1" 'm1, m2, m3' 'pull: always'
should ctl deploy -f "$work/shop.yaml"
runs shop 'two amd64' 'two arm64'
registry_publish other 1 other amd64 arm64
web other "$registry/other:1" m1
should ctl deploy -f "$work/other.yaml"
end_pid "$registry_pid"
should ctl rollback shop --yes
runs shop 'one amd64' 'one arm64'
case_result 'imitated arm64: a rollback without the registry returns each machine to its own variant'

web other "$registry/other:1" 'm1, m2'
should ctl deploy -f "$work/other.yaml"
runs other 'other amd64'
web other "$registry/other:1" 'm1, m2, m3'
refuses ctl deploy -f "$work/other.yaml"
refuses at m3 engine_api GET "/images/$registry/other:1/json"
case_result 'imitated arm64: without the registry, an image is copied only within its architecture'

printf 'frontend busy\n mode http\n timeout client 5s\n bind %s\n http-request return status 429\n' "$registry" >"$work/busy.cfg"
start "$work/busy.log" haproxy -db -f "$work/busy.cfg"
should within 30 listens "$registry"
web shop "$registry/shop:1" 'm1, m2, m3' 'pull: always'
refuses ctl deploy -f "$work/shop.yaml"
runs shop 'one amd64' 'one arm64'
case_result 'imitated arm64: a registry that answers 429 changes no image'

should at m2 engine_image localhost/own:1
web own localhost/own:1 m3
refuses ctl deploy -f "$work/own.yaml"
prints 'amd64.*arm64|arm64.*amd64'
refuses ctl image push localhost/own:1 --to m3
prints 'amd64.*arm64|arm64.*amd64'
refuses at m3 engine_api GET /images/localhost/own:1/json
case_result 'imitated arm64: a local build for amd64 is neither deployed nor pushed there'
done_testing
