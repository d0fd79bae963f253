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

ca_start() {
	supply_pem ca.example
	cp "$work/certificate" "$home/ca.pem"
	printf '{"pebble":{"listenAddress":":14000","managementListenAddress":":14001","httpPort":80,"tlsPort":443,"certificate":"%s","privateKey":"%s"}}' \
		"$work/ca.example.pem" "$work/ca.example.pem" >"$work/pebble.json"
	start "$work/dns.log" nsenter --target "$(lab_pid m4/init)" --net pebble-challtestsrv -dns01 127.0.0.1:8053 \
		-http01 '' -https01 '' -tlsalpn01 '' -defaultIPv4 10.9.0.1 -defaultIPv6 ''
	start "$work/pebble.log" nsenter --target "$(lab_pid m4/init)" --net env PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 \
		pebble -config "$work/pebble.json" -dnsserver 127.0.0.1:8053
	within 60 outside curl -sf --cacert "$home/ca.pem" --resolve ca.example:14001:10.9.0.4 -o "$work/roots.pem" \
		https://ca.example:14001/roots/0 || bail "pebble has not started: $(cat "$work/pebble.log")"
}
