# shellcheck shell=sh
# shellcheck disable=SC2154 # the libraries set the variables
# A CA that validates hosts through a CDN. Sourced after tests/cluster/https/https.sh.

# cdn_port_80 ADDRESS: prints a section for HAProxy that passes plain HTTP to 127.0.0.1:81. It also takes TLS, because some
# versions of pebble keep the port after a redirect.
cdn_port_80() {
	cat <<-END
	listen either
	bind $1:80
	tcp-request inspect-delay 5s
	tcp-request content accept if { req.len gt 10 }
	use-server tls if { req.ssl_hello_type 1 }
	server tls $1:443 weight 0
	server plain 127.0.0.1:81
	END
}

# Writes the certificate of the CA's own server to $work/ca.pem. Call it before anything is added to $work/trusted.pem.
pebble_certificate() {
	supply_pem ca.example
	mv "$work/trusted.pem" "$work/ca.pem"
}

# Starts the CA, writes its root to $work/root, and trusts that root.
pebble_start() {
	printf '{"pebble":{"listenAddress":":14000","managementListenAddress":":14001","certificate":"%s","privateKey":"%s","httpPort":80}}' \
		"$work/ca.example.pem" "$work/ca.example.pem" >"$work/pebble.json"
	start "$work/pebble.log" env PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 pebble -config "$work/pebble.json"
	within 60 curl -sf --cacert "$work/ca.pem" -o "$work/root" https://ca.example:14001/roots/0 || bail "$(cat "$work/pebble.log")"
	cat "$work/root" >>"$work/trusted.pem"
}
