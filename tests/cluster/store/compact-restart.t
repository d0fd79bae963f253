#!/bin/sh
# test: long, 8 s; needs: clients
# A store that is compacted between two restarts is still the same store for the gateway and the resolver.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

cluster_with_images

deploys() { # deploys NAME
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	services:
	  web:
	    image: $image:v1
	    command: [/bin/testsvc, --name, $1]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test]}}]
	    ready: {http: {port: http, path: /health}}
	    stop_grace: 1s
	END
	ctl deploy -f "$work/shop.yaml" && answers shop.test / "$1"
}
restart() {
	end_pid "$dev_pid" 60
	cluster_up
}

ok 'a service is deployed' deploys first
restart
ok 'the store is compacted after a restart' ctl store compact --yes
restart
unlike "$(cat "$work/dev.log")" 're-created' 'after the next restart, no reader takes it for another store'
ok 'and the gateway follows a deploy' deploys second
done_testing
