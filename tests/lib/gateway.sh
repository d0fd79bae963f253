# Runs routed with real nats-servers and a real HAProxy, and writes store entries for it. Sourced after
# tests/lib/fixture.sh and tests/lib/bus.sh. The gateway listens at $gateway; services listen on $app_port of local
# addresses. $pool is the number of backends that are declared in advance. HAPROXY=PROGRAM selects another version, and
# $PINNED is a command prefix for it.

run_dir=$work/run
state_dir=$work/state
mkdir -p "$run_dir" "$state_dir"
gateway=127.0.0.1:$(free_port)
app_port=$(free_port)

# The last sequences of PLOYZ_INTENT and PLOYZ_FACTS that this test wrote.
generation=1
intent=0
seen=0

# backend ADDRESS: starts an HTTP server that responds with its address.
backend() {
	mkdir -p "$work/www/$1/sub" "$work/www/$1/late"
	echo "$1" >"$work/www/$1/index.html"
	echo "$1 sub" >"$work/www/$1/sub/index.html"
	echo "$1 late" >"$work/www/$1/late/index.html"
	start "$work/httpd.log" busybox httpd -f -p "$1:$app_port" -h "$work/www/$1"
	within 30 listens "$1:$app_port"
}

# http_route HOST PATH [STRIP], tcp_route PORT: routes of a head, as JSON.
http_route() {
	printf '{"key":"%s","service":"web","port":"http","host":"%s","path":"%s","strip":%s}' "$1$2" "$1" "$2" "${3:-false}"
}

tcp_route() {
	printf '{"key":"tcp/%s","service":"web","port":"http","listen":%s}' "$1" "$1"
}

# head_json NS REVISION ROUTES SLOTS [MORE]: ROUTES and SLOTS are JSON, without their brackets.
head_json() {
	printf '{"namespace":"%s","revision":%s,"deploy":"d%s","services":[{"name":"web","ports":{"http":{"port":%s}},"slots":[%s]}],"routes":[%s]%s}' \
		"$1" "$2" "$2" "$app_port" "$4" "$3" "${5-}"
}

slot_json() {
	printf '{"slot":%s,"instance":"%s","machine":"m1","address":"%s"}' "$1" "$2" "$3"
}

fact_json() {
	printf '{"id":"%s","namespace":"%s","service":"web","slot":0,"deploy":"d1","epoch":1,"state":"%s","address":"%s","ports":{"http":{"port":%s}}}' \
		"$1" "$2" "$3" "$4" "$app_port"
}

# facts NS FACT,FACT…: appends facts of machine m1, which is a member in every test store.
facts() {
	[ "${member_of-}" = "$generation" ] || member m1 active
	member_of=$generation
	seen=$(bus "$bus_url" append "ployz.v1.facts.m1.$1" \
		"{\"machine\":\"m1\",\"namespace\":\"$1\",\"instances\":[$2]}" any)
}

commit() {
	intent=$(bus "$bus_url" append "ployz.v1.intent.namespace.$1" "$2" any)
}

# claim NS KEY…
claim() {
	claimant=$1
	shift
	for key; do
		token=$(printf %s "$key" | sed 's/\./%2E/g; s,/,%2F,g; s/\*/%2A/g')
		intent=$(bus "$bus_url" append "ployz.v1.intent.route.$token" \
			"{\"key\":\"$key\",\"namespace\":\"$claimant\",\"deploy\":\"d1\",\"epoch\":1}" any)
	done
}

member() {
	intent=$(bus "$bus_url" append "ployz.v1.intent.member.$1" "{\"id\":\"$1\",\"life_cycle\":\"$2\"}" any)
}

# The watermark of all entries written so far.
wanted() {
	printf '{"generation":%s,"intent":%s,"facts":%s}' "$generation" "$intent" "$seen"
}

# applied [NAMESPACE]: asks routed to confirm all entries written so far, and prints the answer.
applied() {
	bus "$bus_url" request ployz.v1.m1.routed.applied "{${1:+\"namespace\":\"$1\",}\"wanted\":$(wanted)}" 15
}

is_applied() {
	applied "$@" | grep -q '^{"ok"'
}

# drained WAIT-MS INSTANCE…
drained() {
	drained_ms=$1
	shift
	bus "$bus_url" request ployz.v1.m1.routed.drained \
		"{\"instances\":[$(printf '"%s"\n' "$@" | paste -sd,)],\"wanted\":$(wanted),\"wait_ms\":$drained_ms}" 25
}

routes() {
	bus "$bus_url" request ployz.v1.m1.routed.routes '{}' 5
}

routes_show() {
	routes | grep -q "$1"
}

status_shows() {
	status | grep -q "$1"
}

get() {
	curl -s --max-time 15 -H "Host: $1" "http://$gateway$2"
}

get_status() {
	curl -s -o /dev/null -w '%{http_code}' --max-time 15 -H "Host: $1" "http://$gateway$2"
}

status() {
	bus "$bus_url" request ployz.v1.m1.routed.status '{}' 5
}

# haproxy_command COMMAND: sends the command to HAProxy's runtime socket.
haproxy_command() {
	perl -MSocket -e 'socket($s, AF_UNIX, SOCK_STREAM, 0) && connect($s, pack_sockaddr_un $ARGV[0]) or die;
		syswrite $s, "$ARGV[1]\n"; print <$s>'  \
		"$run_dir/haproxy.sock" "$1"
}

# listens_as TEXT ADDRESS:PORT: starts an HTTP server that responds with TEXT.
listens_as() {
	[ "$(curl -s --max-time 2 "http://$2/")" = "$1" ]
}

# A held request has been retried at least once.
waits_again() {
	[ "$(haproxy_command 'show stat -1 4 -1' | awk -F, '$2 == "hold" { n += $16 } END { print n + 0 }')" -ge 2 ]
}

# number_of NAME TEXT: prints the numeric field NAME of a JSON text.
number_of() {
	printf '%s' "$2" | sed -n "s/.*\"$1\": *\([0-9]*\).*/\1/p"
}

routed_options() {
	echo "--bus $bus_url --machine m1 --run $run_dir --state $state_dir --credentials $work/none" \
		"--config $work/none.conf --gateway-http $gateway --gateway-address 127.0.0.1 --pool ${pool:-512} ${routed_more-}"
}

prepare() {
	# shellcheck disable=SC2046
	routed $(routed_options) --prepare
}

haproxy_start() {
	start "$work/haproxy.log" ${PINNED-} "${HAPROXY:-haproxy}" -W -dMglobal,no-tag -S "$run_dir/haproxy-master.sock" -f "$run_dir/haproxy.cfg"
	haproxy_pid=$started
	within 30 listens "$gateway" && within 30 master_answers
}

# The master executes itself again after it has started the worker, and refuses connections meanwhile. routed would
# repeat a refused reload only after 30 s.
master_answers() {
	perl -MIO::Socket::UNIX -e 'alarm 5; my $master = IO::Socket::UNIX->new($ARGV[0]) or exit 1;
		print $master "show proc\n"; shutdown $master, 1; exit !grep { /master/ } <$master>' "$run_dir/haproxy-master.sock"
}

routed_start() {
	# shellcheck disable=SC2046
	start "$work/routed.log" routed $(routed_options)
	routed_pid=$started
	within 30 status
}
