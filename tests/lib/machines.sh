# Several machines of one cluster, each a network namespace with its own /run, a userspace WireGuard, a gateway, a
# resolver and one instance of shop/web. Their interfaces are connected to a switch in another namespace, where links
# can be cut. Sourced after tests/lib/meshd.sh and tests/lib/second.sh by a test that calls `apart`. The test's own
# namespace is the first machine, which runs the store.

gateway=127.0.0.1:8080
resolver=127.0.0.1:5353
instance_port=8000

# on NUMBER COMMAND…: runs the command on that machine.
on() {
	on_number=$1
	shift
	if [ "$on_number" = 1 ]; then
		"$@"
	else
		nsenter -t "$(cat "$work/$on_number/pid")" -n -m "$@"
	fi
}
# start_on NUMBER NAME COMMAND…: like `start`, with the log $work/NUMBER/NAME.log.
start_on() {
	start_number=$1 start_name=$2
	shift 2
	[ "$start_number" = 1 ] || set -- nsenter -t "$(cat "$work/$start_number/pid")" -n -m "$@"
	start "$work/$start_number/$start_name.log" "$@"
}

# machines_begin COUNT: creates the switch and the interfaces; machine N has the address 10.9.0.N.
machines_begin() {
	start "$work/switch.log" unshare --net sh -c 'echo ready && exec sleep 10000'
	switch_pid=$started
	within 30 grep -q ready "$work/switch.log" || return 1
	nsenter -t "$switch_pid" -n ip link add switch type bridge
	nsenter -t "$switch_pid" -n ip link set switch up
	for number in $(seq "$1"); do
		mkdir -p "$work/$number"
		if [ "$number" != 1 ]; then
			start "$work/$number/machine.log" unshare --net --mount sh -c \
				'mount -t tmpfs tmpfs /run && mkdir /run/wireguard && ip link set lo up && echo ready && exec sleep 10000'
			echo "$started" >"$work/$number/pid"
			within 30 grep -q ready "$work/$number/machine.log" || return 1
		fi
		on "$number" ip link add eth0 type veth peer name "port$number" netns "$switch_pid"
		on "$number" ip addr add "10.9.0.$number/24" dev eth0
		on "$number" ip link set eth0 up
		nsenter -t "$switch_pid" -n ip link set "port$number" master switch up
	done
}

# cut NUMBER, heal NUMBER: disconnects the machine from the switch, or reconnects it.
cut() {
	nsenter -t "$switch_pid" -n ip link set "port$1" down
}
heal() {
	nsenter -t "$switch_pid" -n ip link set "port$1" up
}
# tell NUMBER SIGNAL: signals all processes of the machine at once. NUMBER must not be the first machine.
tell() {
	perl -e '
		my ($of, $signal) = @ARGV;
		my $machine = readlink "/proc/$of/ns/net" or die "no machine\n";
		kill $signal, grep { (readlink("/proc/$_/ns/net") // "") eq $machine }
			map { m{(\d+)$} } glob "/proc/[0-9]*"' "$(cat "$work/$1/pid")" "$2"
}

# credentials_of NUMBER, id_of NUMBER, subnet_of NUMBER (without the last octet), instance_of NUMBER.
credentials_of() {
	[ "$1" = 1 ] && echo "$credentials" || echo "$work/$1/credentials"
}
id_of() {
	cat "$(credentials_of "$1")/machine"
}
subnet_of() {
	as operator last PLOYZ_INTENT "ployz.v1.intent.member.$(id_of "$1")" |
		sed -n 's/.*"subnet":"\([0-9.]*\)\.0\/24".*/\1/p'
}
instance_of() {
	cat "$work/$1/instance"
}
url_of() {
	[ "$1" = 1 ] && echo "$url" || echo nats://127.0.0.1:10422
}
# as_on NUMBER USER COMMAND…: runs tests/tool/bus on that machine's local bus.
as_on() {
	as_number=$1 as_user=$2
	shift 2
	BUS_SIGN=$credentials/operator.conf on "$as_number" bus "$(url_of "$as_number")" \
		"$as_user:$(sed -n 's/^password = //p' "$(credentials_of "$as_number")/$as_user.conf")" "$@"
}

first_begin() {
	start_on 1 wireguard wireguard-go -f "$device"
	within 30 wireguard_answers "$device" || return 1
	echo 'wireguard = userspace' >>"$work/ployz.conf"
	cluster_begin
	within 30 says ': ready' || return 1
	store_reloads
}

# machine_join NUMBER: writes the files that `ployzctl join` would create, and the member record.
machine_join() {
	mkdir -p "$work/$1/state"
	cat >"$work/$1/ployz.conf" <<-END
	bus = nats://127.0.0.1:10422
	store-listen = 127.0.0.1:10424
	credentials = $work/$1/credentials
	run = $work/$1/run
	bus-data = $work/$1/bus
	store-data = $work/$1/store
	name = web-0$1
	wireguard = userspace
	END
	printf '{"peers":[{"machine":"%s","name":"web-01","public_key":"%s","endpoint":"10.9.0.1:51820","seat":true}]}\n' \
		"$machine" "$(wg pubkey <"$credentials/wireguard.key")" >"$work/$1/state/peers.json"
	start_on "$1" wireguard wireguard-go -f "$device"
	within 30 wireguard_answers "$device" on "$1" || return 1
	on "$1" meshd --config "$work/$1/ployz.conf" --state "$work/$1/state" --prepare 2>"$work/$1/prepare.log" || return 1
	as meshd append "ployz.v1.intent.member.$(id_of "$1")" "$(printf \
		'{"id":"%s","name":"web-0%s","region":"default","public_key":"%s","bus_key":"%s","life_cycle":"active"}' \
		"$(id_of "$1")" "$1" "$(wg pubkey <"$work/$1/credentials/wireguard.key")" \
		"$(sed -n 's/^bus = //p' "$work/$1/credentials/public-keys")")" 0 >/dev/null
	start_on "$1" nats nats-server -c "$work/$1/run/nats.conf"
	start "$work/$1/nats-reloads.log" tests/lib/reloads "$work/$1/run/nats.conf" "$started"
	start_on "$1" meshd meshd --config "$work/$1/ployz.conf" --state "$work/$1/state"
	within 60 grep -Eq 'machine [a-z0-9]* \(web-0.\), subnet' "$work/$1/meshd.log"
}

# instance_start NUMBER: simulates the machine's container with an address on the bridge, and appends its fact.
instance_start() {
	address=$(subnet_of "$1").10
	echo "$address" >"$work/$1/instance"
	on "$1" ip link add ployz0 type bridge
	on "$1" ip addr add "${address%.*}.1/24" dev ployz0
	on "$1" ip addr add "$address/32" dev ployz0
	on "$1" ip link set ployz0 up
	mkdir -p "$work/$1/www"
	echo "web-0$1" >"$work/$1/www/index.html"
	start_on "$1" httpd busybox httpd -f -p "$address:$instance_port" -h "$work/$1/www"
	as_on "$1" agentd append "ployz.v1.facts.$(id_of "$1").shop" "$(printf \
		'{"machine":"%s","namespace":"shop","instances":[{"id":"shop.web.%s.a","namespace":"shop","service":"web",
		"slot":%s,"deploy":"a","epoch":1,"state":"ready","address":"%s","ports":{"http":{"port":%s}}}]}' \
		"$(id_of "$1")" "$1" "$1" "$address" "$instance_port" | tr -d '\n\t')" any >/dev/null
}

# shop_commit COUNT: commits a head for namespace shop, with one slot on each machine and the route shop.test/.
shop_commit() {
	slots=
	for number in $(seq "$1"); do
		slots="$slots${slots:+,}{\"slot\":$number,\"instance\":\"shop.web.$number.a\",\"machine\":\"$(id_of "$number")\"}"
	done
	as leased append ployz.v1.intent.route.shop%2Etest \
		'{"key":"shop.test","namespace":"shop","deploy":"a","epoch":1}' any >/dev/null
	as leased append ployz.v1.intent.namespace.shop "$(printf \
		'{"namespace":"shop","revision":1,"deploy":"a","services":[{"name":"web","ports":{"http":{"port":%s}},"slots":[%s]}],"routes":[{"key":"shop.test/","service":"web","port":"http","host":"shop.test","path":"/"}]}' \
		"$instance_port" "$slots")" any >/dev/null
}

# services_start NUMBER: starts the machine's gateway and resolver, and logs the addresses that they use to
# $work/NUMBER/watch.log.
services_start() {
	mkdir -p "$work/$1/routed" "$work/$1/dnsd" "$work/$1/gateway"
	gateway_options="--config /dev/null --bus $(url_of "$1") --machine $(id_of "$1") --credentials $(credentials_of "$1")
		--run $work/$1/gateway --gateway-http $gateway --gateway-address 127.0.0.1 --pool 8"
	# shellcheck disable=SC2086
	on "$1" routed $gateway_options --state "$work/$1/routed" --prepare || return 1
	start_on "$1" haproxy haproxy -W -dMglobal,no-tag -S "$work/$1/gateway/haproxy-master.sock" -f "$work/$1/gateway/haproxy.cfg"
	# shellcheck disable=SC2086
	start_on "$1" routed routed $gateway_options --state "$work/$1/routed"
	start_on "$1" dnsd dnsd --config /dev/null --bus "$(url_of "$1")" --machine "$(id_of "$1")" \
		--credentials "$(credentials_of "$1")" --state "$work/$1/dnsd" --dns-listen "$resolver" --forward none
	start_on "$1" watch perl "$PWD/tests/lib/watch.pl" "$resolver" web.shop.ployz.internal "$work/$1/gateway/haproxy.sock"
}

# uses NUMBER WHAT: the addresses in the answers (dns) or in the pool (gateway) of that machine.
uses() {
	awk -v what="$2" '$2 == what { last = $3 } END { print last }' "$work/$1/watch.log"
}
# has NUMBER OTHER, lacks NUMBER OTHER: whether machine NUMBER uses the instance on OTHER in both its resolver and its
# gateway.
has() {
	for what in dns gateway; do
		case ",$(uses "$1" $what)," in *",$(instance_of "$2"),"*) ;; *) return 1 ;; esac
	done
}
lacks() {
	for what in dns gateway; do
		case ",$(uses "$1" $what)," in *",$(instance_of "$2"),"*) return 1 ;; esac
	done
}
# changed_after NUMBER OTHER MS: prints the milliseconds from the time MS until machine NUMBER last changed its use of
# OTHER.
changed_after() {
	awk -v address="$(instance_of "$2")" -v since="$3" '
		{
			now = index("," $3 ",", "," address ",") > 0
			if ($1 >= since && now != used[$2])
				last = $1 - since
			used[$2] = now
		}
		END { print last + 0 }' "$work/$1/watch.log"
}
