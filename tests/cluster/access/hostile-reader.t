#!/bin/sh
# test: long, 30 s
# An attacker has the credentials of m2, and records everything that the store passes to a leaf link that ignores its
# permissions. An operator on m1 deploys and reads logs meanwhile, through the daemons of m1 and of m3.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/apart.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
PATH=$BUILD/nats/$version:$PATH

lab=$work/lab
start "$work/lab.log" ployzctl dev --machines 3 --keep-store --dir "$lab" --engine fake
within 120 grep -q '^ready in' "$work/lab.log" || bail "the machines are not ready: $(tail -n 30 "$work/lab.log")"

on() { # on MACHINE COMMAND…
	on_pid=$(pgrep -of "dev boot $1 $lab/")
	shift
	nsenter -t "$on_pid" -n -m --wd="$PWD" "$@"
}
id_of() {
	cat "$lab/$1/etc/credentials/machine"
}
bus_of() { # bus_of MACHINE USER COMMAND…
	bus_machine=$1 bus_user=$2
	shift 2
	on "$bus_machine" bus nats://127.0.0.1:4222 \
		"$bus_user:$(sed -n 's/^password = //p' "$lab/$bus_machine/etc/credentials/$bus_user.conf")" "$@"
}
ctl() {
	ployzctl --dir "$lab/m1" "$@"
}
m1=$(id_of m1) m2=$(id_of m2) m3=$(id_of m3)
store=$(on m1 ip -6 -o addr show dev ployz-mesh scope global | awk '{ sub("/.*", "", $4); print $4; exit }')

start "$work/recorded" on m2 perl tests/lib/leaf.pl "$store" 7422 "$lab/m2/etc/credentials/bus.seed" \
	record 600 '_INBOX.>' '_INBOX.operator.>' '_INBOX.leased.*.*.*' 'ployz.v1.>' 'ployz.v1.progress.*.*' \
	'ployz.v1.*.leased.deploy'
within 20 grep -q '^ready' "$work/recorded" || bail "no subscription: $(cat "$work/recorded")"
# has_recorded REGEX
has_recorded() {
	grep -Eq "$1" "$work/recorded"
}
# Sends a message for m2 from this machine. Once it is recorded, so is everything that the machine has sent before.
marks() {
	bus_of "$1" agentd publish "ployz.v1.progress.$m2.$2" '{}'
	has_recorded "^ployz\.v1\.progress\.$m2\.$2 "
}
ok 'the attacker records messages for its own machine' within 20 marks m1 begin1
within 20 marks m3 begin3

# --- the operator gets everything

for leader in m1 m3; do
	printf 'namespace: %s\nservices: {web: {image: x, ready: {running: 100ms}, replicas: 3, env: {OUTPUT: private-line}}}\n' \
		"shop-$leader" >"$work/shop.yaml"
	run ctl --machine "$leader" deploy -f "$work/shop.yaml"
	exits 0 "a deploy by leased of $leader" || diag "$out$err"
	is "$(printf '%s\n' "$out$err" | grep -E 'web/[0-9].* ready' | grep -o ' m[123]\b' | sort -u | xargs)" 'm1 m2 m3' \
		'the operator gets the progress of every machine' || diag "$out$err"
done
run ctl logs shop-m1
is "$(printf '%s\n' "$out" | grep -c private-line)" 3 'and the output of every container' || diag "$out$err"
run ctl --machine m3 deploy cancel private-name
like "$err" 'private-name' 'and the error of another machine'

# --- several clients on m1 follow a deploy that m3 executes

printf 'namespace: slow\nservices: {web: {image: x, ready: {running: 50s}, replicas: 3}}\n' >"$work/slow.yaml"
start "$work/follower0" ployzctl --dir "$lab/m1" --machine m3 deploy -f "$work/slow.yaml"
followers=$started
within 30 grep -q 'web/[0-9].* starting' "$work/follower0" || bail "the deploy does not start: $(cat "$work/follower0")"
deploy=$(sed -n 's/^deploy \([a-z0-9]*\)$/\1/p' "$work/follower0")
for n in 1 2; do
	start "$work/follower$n" ployzctl --dir "$lab/m1" --machine m3 deploy attach "$deploy"
	followers="$followers $started"
	within 20 grep -q "^deploy $deploy of namespace slow" "$work/follower$n" || bail "no record: $(cat "$work/follower$n")"
done
# signed_on_m2 SUBJECT REQUEST
signed_on_m2() {
	BUS_SIGN=$lab/m1/etc/credentials/operator.conf bus_of m2 operator request "$@"
}
run signed_on_m2 "ployz.v1.$m3.leased.attach" "{\"deploy\":\"$deploy\",\"namespace\":\"none\"}"
like "$out" 'the deploy belongs to namespace slow' 'leased refuses to attach a request that is signed for another namespace'
run ctl --machine m3 deploy cancel "$deploy"
for pid in $followers; do
	within 30 gone "$pid"
done
for n in 0 1 2; do
	is "$(grep -Ec 'web/[0-9].* (gone|removed)' "$work/follower$n")" 3 "follower $n gets the progress of every machine" ||
		diag "$(cat "$work/follower$n")"
done

# --- requests of the attacker name the id of the operator's stream

# The engine is stopped, so that the output follows the command.
engine=$(pgrep -f "/engine $lab/m3/")
kill -STOP "$engine"
BUS_LISTENING=$work/listening start "$work/id" bus_of m3 agentd listen "ployz.v1.$m3.agentd.logs" 1 60
within 20 test -e "$work/listening" || bail "no subscription: $(cat "$work/id")"
start "$work/followed" ctl logs --follow shop-m3
within 20 grep -q '"stream"' "$work/id" || bail "no request: $(cat "$work/id" "$work/followed")"
stream=$(sed -n 's/.*"stream":"\([^"]*\)".*/\1/p' "$work/id")
# This request is answered after the operator's was accepted, because agentd reads the operator's record for both.
run signed_on_m2 "ployz.v1.$m3.agentd.logs" "{\"stream\":\"$stream\",\"namespace\":\"none\",\"follow\":true}"
like "$out" '^\{"ok"' 'agentd accepts the id for a stream of another namespace'
run bus_of m2 leased request "ployz.v1.$m3.agentd.unlock" \
	"{\"namespace\":\"none\",\"epoch\":1,\"deploy\":\"$stream\",\"generation\":1,\"opened\":1}"
like "$out" '^\{"(ok|error)"' 'agentd answers the command'
kill -CONT "$engine"
ok 'the operator gets the output of that machine' within 30 grep -q 'private-line' "$work/followed"

# --- the stream continues after malformed sealed messages, and after a restart of its sender

key=AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE
long=$(printf '%064d' 0)
# sealed KEY PAYLOAD: prints a line for leaf.pl.
sealed() {
	printf 'HMSG %s %d %d\tNATS/1.0\tPloyz-Sealed: %s\t\t%s\n' "ployz.v1.progress.$m1.$stream" \
		$((${#1} + 28)) $((${#1} + 28 + ${#2})) "$1" "$2"
}
forged='{"kind":"line","machine":"m","at":"2026-01-01T00:00:00Z","namespace":"shop-m3","message":"forged-line"}'
{
	sealed '' "$long"
	sealed '!' "$long"
	sealed "$key$key" "$long"
	sealed "$key" ''
	sealed "$key" "$long"
	sealed "$key" "$forged"
	printf 'LMSG %s %d\t%s\n' "ployz.v1.progress.$m1.$stream" ${#forged} "$forged"
} | on m2 perl tests/lib/leaf.pl "$store" 7422 "$lab/m2/etc/credentials/bus.seed" try >"$work/sent"
is "$(sort -u "$work/sent")" accepted 'the store accepts the messages'
ok 'as ployz(8) says: it forges output' within 20 grep -q forged-line "$work/followed"
is "$(grep -c forged-line "$work/followed")" 1 'but a message that cannot be decrypted is dropped'

# The fake engine repeats its line at each renewal of the stream.
start "$work/restarted" ployzctl --dir "$lab/m1" --json logs --follow shop-m3
lines_of_m3() {
	grep -c "\"machine\": *\"$m3\"" "$work/restarted"
}
within 20 lines_of_m3 || bail "no output: $(cat "$work/restarted")"
agentd=$(pgrep -f "/agentd .*$lab/m3/")
kill -KILL "$agentd"
within 20 gone "$agentd"
before=$(lines_of_m3)
has_more() {
	[ "$(lines_of_m3)" -gt "$before" ]
}
ok 'the operator gets output from a restarted agentd, which has a new key' within 40 has_more

# --- a stream on the local bus of m1 could capture the messages that are not sealed

printf 'LMSG %s _INBOX.leased.%s.a.%s 0\t\n' "\$JS.$m1.API.STREAM.INFO.PLOYZ_INTENT" "$m2" local \
	'$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' "$m2" store |
	on m2 perl tests/lib/leaf.pl "$store" 7422 "$lab/m2/etc/credentials/bus.seed" try >"$work/sent"
ok 'JetStream of the store answers the attacker' within 20 has_recorded "^_INBOX\.leased\.$m2\.a\.store .*stream_info"

# --- the attacker gets none of it

ok 'the recording is complete' within 20 eval 'marks m1 end1 && marks m3 end3'
others="($m1|$m3)"
# absent WHAT PROTECTION REGEX
absent() {
	is "$(grep -E "$3" "$work/recorded" | grep -v forged-line | head -n 3 | cut -c 1-300)" '' "refused: it reads $1 ($2)"
}
case $version in
2.10.*)
	ok 'as ployz(8) says: it reads requests between other machines' has_recorded "^ployz\.v1\.$m3\.leased\.deploy .*shop-m3"
	ok 'it receives replies to others' has_recorded "^_INBOX\.operator\.$m1\..* Ployz-Sealed: "
	ok 'and their progress' has_recorded "^ployz\.v1\.progress\.$m1\..* Ployz-Sealed: "
	;;
esac
absent 'replies of daemons to other machines' sealing "^_INBOX\.[a-z]+\.$others\..* \{\"(ok|error|type)\":(\{\"[^c]|\{\"code\":\"|\{\}|\"io.nats.micro)"
absent 'errors of daemons in headers' sealing "^_INBOX\.[a-z]+\.$others\..*Nats-Service-Error"
absent 'progress for other machines' sealing "^ployz\.v1\.progress\.$others\..*\"kind\""
absent 'output of containers for other machines' sealing "^ployz\.v1\.progress\.$others\..*private-line"
absent "answers from JetStream of another machine's local bus" 'permissions of that leaf link' \
	"^_INBOX\.leased\.$m2\.a\.local .*stream_info"
absent 'requests within another machine' 'they stay on the local bus' "^ployz\.v1\.$m1\.leased\."
absent "an operator's stream of output, which it has redirected" 'only requests for its namespace name its reader' \
	"^ployz\.v1\.progress\.$m2\.$stream "
absent "the progress of another namespace's deploy" 'scope' "^ployz\.v1\.progress\.$m2\.$deploy "
done_testing
