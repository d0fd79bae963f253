# meshd with the two nats-servers of a machine. Sourced after tests/lib/fixture.sh.

bus_port=$(free_port)
leaf_port=$(free_port)
store_port=$(free_port)
url=nats://127.0.0.1:$bus_port
credentials=$work/etc/credentials
state=$work/lib/ployz/meshd
cat >"$work/ployz.conf" <<-END
	bus = $url
	leaf-listen = 127.0.0.1:$leaf_port
	store-listen = 127.0.0.1:$store_port
	credentials = $credentials
	run = $work/run
	bus-data = $work/bus
	store-data = $work/store
	name = Web_01.example.org
END
both='PLOYZ_INTENT PLOYZ_FACTS'
three="$both PLOYZ_MANIFESTS"
mirrors="$three PLOYZ_SECRETS"
all="$mirrors PLOYZ_STATUS KV_PLOYZ_LEASES"

prepare() {
	run meshd --config "$work/ployz.conf" --state "$state" --prepare "$@"
}

meshd_start() {
	start "$work/meshd.log" meshd --config "$work/ployz.conf" --state "$state" "$@"
	meshd_pid=$started
}
meshd_restart() {
	end_pid "$meshd_pid"
	meshd_start "$@"
}
local_start() {
	start "$work/nats.log" nats-server -c "$work/run/nats.conf"
	nats_pid=$started
	start "$work/nats-reloads.log" tests/lib/reloads "$work/run/nats.conf" "$nats_pid"
	within 30 listens "127.0.0.1:$bus_port"
}
store_start() {
	start "$work/store.log" nats-server -c "$work/run/store/store.conf"
	store_pid=$started
}
store_end() {
	end_pid "$store_pid"
}
# cluster_begin: starts both servers and meshd for a new cluster. Sets $machine to the machine id and $request to the
# store id.
cluster_begin() {
	prepare --init production
	machine=$(cat "$credentials/machine")
	request=$(sed -n 's/.*"store":"\([a-z0-9]*\)".*/\1/p' "$state/init.json")
	store_start
	local_start
	meshd_start
}
says() {
	grep -Eq -e "$1" "$work/meshd.log"
}
secret() {
	sed -n 's/^password = //p' "$credentials/$1.conf"
}
# as USER COMMAND…: runs tests/tool/bus; `admin` signs in to the store, and other users to the local bus.
as() {
	user=$1 at=$url
	shift
	[ "$user" != admin ] || at=nats://127.0.0.1:$store_port
	BUS_SIGN=$credentials/$user.conf bus "$at" "$user:$(secret "$user")" "$@"
}
# of_domain DOMAIN: prints the user that may change the streams of the domain.
of_domain() {
	[ "$1" = ployz ] && echo admin || echo meshd
}
# json EXPRESSION: evaluates a Perl expression with the last reply in $j.
json() {
	printf '%s' "$out" | perl -MJSON::XS -e '$j = decode_json(join "", <STDIN>); print eval $ARGV[0] // ""' "$1"
}
info() { # info STREAM [DOMAIN]
	run as meshd request "\$JS.${2:-ployz}.API.STREAM.INFO.$1" ''
}
last_of() { # last_of STREAM [DOMAIN]
	info "$@"
	json '$j->{state}{last_seq}'
}
all_last() {
	for stream in $all; do
		printf '%s ' "$(last_of $stream)"
	done
}
limit_of() {
	info "$@"
	json '$j->{config}{max_msgs_per_subject}'
}
generation_of() {
	info "$@"
	json '$j->{config}{metadata}{"ployz.generation"}'
}
store_id_of() {
	info "$@"
	json '$j->{config}{metadata}{"ployz.store"}'
}
# edit STREAM DOMAIN STATEMENT: applies a Perl statement to the stream's configuration $c, and updates the stream.
edit() {
	info "$1" "$2"
	as "$(of_domain "$2")" stream "$(printf '%s' "$out" | perl -MJSON::XS -e '
		my $c = decode_json(join "", <STDIN>)->{config};
		delete $c->{metadata}{$_} for grep { /^_nats/ } keys %{$c->{metadata}};
		eval $ARGV[0];
		die $@ if $@;
		print encode_json($c)' "$3")" "$2"
}
status() {
	run as operator request "ployz.v1.$machine.meshd.status" '{}'
}
status_says() { # status_says EXPRESSION REGEX
	status
	json "$1" | grep -Eq -e "$2"
}
ask() { # ask VERB JSON [SECONDS]
	run as operator request "ployz.v1.$machine.meshd.$1" "$2" "${3:-60}"
}
marked() {
	sed -n "s/.*\"$1\":\"\\{0,1\\}\\([a-z0-9]*\\).*/\\1/p" "$state/store.json"
}
marker_names() { # marker_names STREAM SEQUENCE
	grep -q "\"$1\":{\"sequence\":$2," "$state/store.json"
}
linked() {
	as meshd request '$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' '' 1
}
# Whether the mirrors belong to the store $request and have all its entries.
mirrored() {
	for stream in $mirrors; do
		[ "$(last_of $stream)" = "$(last_of $stream "$machine")" ] || return 1
		[ "$(store_id_of $stream "$machine")" = "$request" ] || return 1
	done
}
