#!/bin/sh
# test: long, 15 s; needs: frameworks
# Requests a protected path of a real Express and a real Django in many spellings, over HTTP/1.1 and HTTP/2.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/gateway.sh
. tests/cluster/https/supply.sh

routed_more="--certificates $work/certd"
pool=8

# printf makes the bytes of each line.
spellings() {
	cat <<'END'
/admin
/admin/
/admin/users
/admin?page=1
/Admin
/ADMIN/
/aDmIn/users
/Admin?page=1
/%%61dmin
/%%41dmin
/%%41%%44%%4D%%49%%4E/users
/ad%%6din
/%%2561dmin
/%%2541dmin/users
/%%25%%36%%31dmin
/Admin/%%25zz
/Admin/%%00
/Admin/%%ff
//admin
///Admin//users
/./admin
/./Admin/.
/x/../admin
/x/../Admin
/../Admin
/x/%%2e%%2e/Admin
/x/.%%2E/admin
/x/..%%2fadmin
/x/..;/admin
/admin%%2fusers
/Admin%%2Fusers
/%%2fadmin
/admin\\users
/\\admin
/x\\..\\admin
/admin%%5cusers
/admin;x
/Admin;x=1/users
/;x/admin
/admin%%3bx
/admin#x
/admin\\users#
/admin%%0a
/Admin%%0d%%0a
/admin%%20
/admin\t
/admin\f
/admin\240
/admin\302\240
http://HOST/Admin
END
}

# answer ADDRESS HOST TARGET [ARGUMENT…]
answer() {
	answer_address=$1 answer_host=$2 answer_target=$3
	shift 3
	curl -s --max-time 15 --path-as-is -H "Host: $answer_host" --request-target "$answer_target" "$@" "http://$answer_address/"
}

route() { # route HOST PATH [OPTIONS]
	http_route "$1" "$2" "false,\"options\":{${3-}}"
}

serve() { # serve NAME ADDRESS
	claim "$1" "$1.test" "$1.test/admin" "office.$1.test" "office.$1.test/admin"
	facts "$1" "$(fact_json "$1.web.0.a" "$1" ready "$2")"
	supply_passwords "$1/staff/1" ann:sesame
	commit "$1" "$(head_json "$1" 1 "$(route "$1.test" /),$(route "$1.test" /admin '"auth":{"secret":"staff","version":1}'),
		$(route "office.$1.test" /),$(route "office.$1.test" /admin '"allow":["192.0.2.0/24"]')" "$(slot_json 0 "$1.web.0.a" "$2")")"
	within 30 listens "$2:$app_port" || bail "$(cat "$work/$1.log")"
	within 30 is_applied "$1" || bail "$(tail "$work/routed.log" "$work/haproxy.log")"
}

# attack NAME ADDRESS
attack() {
	is "$(answer "$gateway" "$1.test" /Admin -u ann:sesame)" customers "$1: the password opens another spelling"
	is "$(answer "$gateway" "$1.test" /administrator) $(answer "$gateway" "office.$1.test" /Shop)" 'open open' '  and other paths need none'
	direct=0
	spellings >"$work/spellings"
	while read -r spelling; do
		# shellcheck disable=SC2059 # the line is a format
		target=$(printf "$spelling")
		[ "$(answer "$2:$app_port" "$1.test" "$(printf %s "$target" | sed "s/HOST/$1.test/")")" != customers ] || direct=$((direct + 1))
		for host in "$1.test" "office.$1.test"; do
			for version in --http1.1 --http2-prior-knowledge; do
				answer "$gateway" "$host" "$(printf %s "$target" | sed "s/HOST/$host/")" $version
			done
		done >"$work/answers"
		unlike "$(cat "$work/answers")" customers "refused: $spelling for $1 (auth and allow of a path)"
	done <"$work/spellings"
	ok "without the gateway, $direct of these spellings get the page from $1" test "$direct" -ge 10
}

start "$work/express.log" env NODE_PATH="$BUILD/frameworks/node_modules" node tests/cluster/spellings/shop.mjs 127.0.0.11 "$app_port"
start "$work/django.log" /usr/bin/python3 tests/cluster/spellings/shop.py 127.0.0.12 "$app_port"
bus_start || bail 'the bus did not start'
# shellcheck disable=SC2119 # the default streams
streams_make || bail "$(cat "$work/out")"
prepare >"$work/out" 2>&1 || bail "$(cat "$work/out")"
haproxy_start || bail "$(cat "$work/haproxy.log")"
routed_start || bail "$(cat "$work/routed.log")"
serve express 127.0.0.11
serve django 127.0.0.12
attack express 127.0.0.11
attack django 127.0.0.12
done_testing
