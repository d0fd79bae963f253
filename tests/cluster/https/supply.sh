# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# Makes self-signed certificates, and supplies them to routed as certd does. Sourced after tests/lib/fixture.sh.

# supply_pem HOST: writes $work/HOST.pem, adds it to $work/trusted.pem, and sets $serial.
supply_pem() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1/O=$(centiseconds)" \
		-addext "subjectAltName=DNS:$1" -keyout "$work/key" -out "$work/certificate" 2>"$work/openssl.log" || return
	cat "$work/certificate" >>"$work/trusted.pem"
	cat "$work/certificate" "$work/key" >"$work/$1.pem"
	serial=$(openssl x509 -noout -serial <"$work/certificate")
}

# supply_item JSON: adds the item, or replaces the one of the same name.
supply_item() {
	mkdir -p "$work/certd" "$work/items"
	printf '%s\n' "$1" >"$work/items/$(printf %s "$1" | cut -d '"' -f 4 | tr '/*' _-)"
	printf '{"items":[%s]}' "$(cat "$work"/items/* | paste -sd,)" >"$work/certd/next"
	mv "$work/certd/next" "$work/certd/supply.json"
}

supply_certificate() { # supply_certificate HOST [FIELDS]
	supply_pem "$1" &&
		supply_item "{\"name\":\"$1\",\"serial\":\"${serial#*=}\",${2:+$2,}\"pem\":\"$(awk '{ printf "%s\\n", $0 }' "$work/$1.pem")\"}"
}

supply_passwords() { # supply_passwords NAME USER:PASSWORD [COOKIE-KEY]
	salt=$(printf %s "$1" | tr / _)
	digest=$(printf %s%s "$(printf %s "$2" | base64)" "$salt" | sha256sum | cut -c 1-64)
	supply_item "{\"name\":\"$1\",\"salt\":\"$salt\",${3:+\"cookie_key\":\"$3\",}\"digests\":[\"$digest\"]}"
}

serial_at() { # serial_at ADDRESS:PORT HOST
	timeout 10 openssl s_client -connect "$1" -servername "$2" </dev/null 2>/dev/null | openssl x509 -noout -serial 2>/dev/null
}

serves_serial() { # serves_serial ADDRESS:PORT HOST SERIAL
	[ "$(serial_at "$1" "$2")" = "$3" ]
}
