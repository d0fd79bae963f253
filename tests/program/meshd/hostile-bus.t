#!/bin/sh
# test: gate, 36 s
# Tests stolen bus passwords on real servers. Each user tries every subject, and the attacks that permissions do not
# cover. Each kind of attempt is a result `refused: WHAT (PROTECTION)`.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/meshd.sh

need_nats "${NATS_VERSION-oldest}"
users='meshd leased placerd routed dnsd agentd certd timerd operator'

# refused WHAT PROTECTION COMMAND…: the command verifies that the attempt had no effect.
refused() {
	refused_name="refused: $1 ($2)"
	shift 2
	ok "$refused_name" "$@"
}

# tries USER NAME PORT PASSWORD: every subject, compared with lib/bus/subjects.def.
tries() {
	run hostile 127.0.0.1 "$3" "$1" "$4" "$machine"
	printf '%s\n' "$out" >"$work/tried"
	is "$code $(grep WRONG "$work/tried")$err" '0 ' "$version: $2 may do what the tables say, and no more"
	sed -n 's/^\(refused\|WRONG allowed\) \([^:]*\):.*/\2/p' "$work/tried" | sort | uniq -c >"$work/kinds"
	while read -r subjects kind; do
		refused "$2 $kind, by $subjects subjects" 'permissions of the bus' \
			sh -c '! grep "^WRONG allowed $1:" "$2"' sh "$kind" "$work/tried"
	done <"$work/kinds"
}

# The same attempts on a server without permissions. This shows that the refusals above are caused by the permissions,
# and that JetStream would answer each request for which a timeout counts as a refusal below.
unrestricted() {
	open_port=$(free_port)
	cat >"$work/open.conf" <<-END
		listen: "127.0.0.1:$open_port"
		jetstream { domain: ployz, store_dir: "$work/open" }
		authorization { users: [
		$(for user in $users; do printf '{ user: "%s", password: open }\n' "$user"; done)
		] }
	END
	start "$work/open.log" nats-server -c "$work/open.conf"
	open=$started
	within 30 listens "127.0.0.1:$open_port"
	for user in $users; do
		run hostile 127.0.0.1 "$open_port" "$user" open "$machine"
		is "$(printf '%s\n' "$out" | grep -c allowed) $(printf '%s\n' "$out" | grep refused)" \
			"$(printf '%s\n' "$out" | grep -c .) " "$version: without permissions $user may do all of it"
	done
	ok "$version: and JetStream answers" answered "nats://127.0.0.1:$open_port" leased:open
	end_pid "$open"
	rm -rf "$work/open"
}

# Requests that change streams. answered URL USER: sends each of them.
managing='STREAM.DELETE.PLOYZ_INTENT STREAM.PURGE.PLOYZ_INTENT STREAM.MSG.DELETE.PLOYZ_INTENT STREAM.DELETE.KV_PLOYZ_LEASES
	STREAM.PURGE.KV_PLOYZ_LEASES STREAM.DELETE.PLOYZ_MANIFESTS STREAM.PURGE.PLOYZ_FACTS STREAM.CREATE.OTHER
	STREAM.RESTORE.PLOYZ_INTENT'
answered() {
	for verb in $managing; do
		bus "$1" "$2" request "\$JS.ployz.API.$verb" '' 1 || { echo "no answer to $verb"; return 1; }
	done
}
unanswered() {
	for verb in $managing; do
		! bus "$1" "$2" request "\$JS.ployz.API.$verb" '' 1 || return 1
	done
}

# logged USER LOG: checks that the server logs the user and the subject.
logged() {
	grep -Eq "(user:$1\" - Publish Violation - |Publish Violation - User \"$1\", )Subject \"ployz\.v1\." "$2"
}

servers_start() {
	rm -rf "${work:?}/etc" "${work:?}/lib" "$work/store" "$work/bus" "$work/run"
	cluster_begin
	ok "$version: a cluster" within 30 says ': ready'
	ok "$version: its mirrors" within 30 mirrored
}

servers_end() {
	end_pid "$meshd_pid"
	end_pid "$nats_pid"
	store_end
}

# consumer DOMAIN NAME DELIVER: creates a consumer as dnsd that sends the facts, and a heartbeat every 0.1 s.
consumer() {
	run as dnsd request "\$JS.$1.API.CONSUMER.CREATE.PLOYZ_FACTS.$2" "$(printf \
		'{"stream_name":"PLOYZ_FACTS","config":{"name":"%s","deliver_subject":"%s","ack_policy":"none",
		"idle_heartbeat":100000000,"deliver_policy":"all","inactive_threshold":30000000000}}' "$2" "$3")"
	like "$out" '"name":"'"$2"'"' "$version: dnsd has consumer $2"
}

# The settings and the entries of the log, and its last head.
log_state() {
	info PLOYZ_INTENT
	json 'join " ", (map { $j->{state}{$_} } qw(messages last_seq)), map { $j->{config}{$_} } qw(max_bytes deny_purge)'
	as meshd last PLOYZ_INTENT ployz.v1.intent.namespace.shop
}

entries() { # entries STREAM
	info "$1"
	json '$j->{state}{messages}'
}

received() { # received FILE COUNT
	[ "$(wc -l <"$1")" -ge "$2" ]
}

resident_kib() {
	sed -n 's/^VmHWM:[^0-9]*\([0-9]*\).*/\1/p' "/proc/$meshd_pid/status"
}

rollups() {
	for user in leased meshd agentd; do
		permitted "$url" "$user" "$(secret "$user")" "$machine" 2>/dev/null | grep 'roll up' >"$work/rollups"
		refused "$user erases a stream by one permitted publish" 'streams without rollup headers' \
			sh -c 'grep -q "^refused" "$1" && ! grep "^yes" "$1"' sh "$work/rollups"
	done
}

# A consumer can deliver to a subject on which its creator may not publish, if a client subscribes to exactly that
# subject.
consumers() {
	state_before=$(log_state)
	manifests_before=$(entries PLOYZ_MANIFESTS)
	n=0
	for deliver in ployz.v1.intent.namespace.shop ployz.v1.manifest.shop "ployz.v1.$machine.meshd.store.compact" \
		_R_.ployz.v1.intent.namespace.shop '$JS.ployz.API.STREAM.UPDATE.PLOYZ_INTENT' \
		'$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT'; do
		for domain in ployz "$machine"; do
			n=$((n + 1))
			consumer "$domain" "h$n" "$deliver"
		done
	done
	# When a consumer that delivers to dnsd has sent some heartbeats, the other consumers have had enough time.
	start "$work/own.log" bus "$url" "dnsd:$(secret dnsd)" listen "_INBOX.dnsd.$machine.own" 8 20
	consumer "$machine" own "_INBOX.dnsd.$machine.own"
	ok "$version: a consumer to an own inbox delivers" within 20 received "$work/own.log" 8
	refused 'dnsd has consumers deliver into the log, or to what deletes it' 'no subscription to exactly these subjects' \
		test "$(log_state)" = "$state_before"
	refused 'dnsd has consumers deliver into the manifests' 'no subscription to exactly these subjects' \
		test "$(entries PLOYZ_MANIFESTS)" = "$manifests_before"

	# One stolen password creates the subscription and another the consumer, so the daemon itself must refuse the
	# delivery.
	start "$work/literal.log" bus "$url" "meshd:$(secret meshd)" listen ployz.v1.all.meshd.store.usage 2 20
	consumer "$machine" literal ployz.v1.all.meshd.store.usage
	ok "$version: a consumer delivers a request" within 20 received "$work/literal.log" 1
	ok "$version: meshd runs" alive "$meshd_pid"
	refused 'a consumer sends a request to meshd' 'its reply subject is no inbox' within 30 says \
		"cannot accept a message on (_R_.ployz.v1.facts.$machine|ployz.v1.all.meshd.store.usage): its reply subject '(.JS.ACK.*)?' is not"
}

# JetStream answers on any reply subject, even one on which the requester may not publish. The answer contains the
# consumer's name, and would have replaced the operator's record with one that has no key, which removes the operator.
answers() {
	state_before="$(all_last) $(as operator last PLOYZ_INTENT ployz.v1.intent.operator.operator)"
	for reply in ployz.v1.intent.operator.operator ployz.v1.manifest.shop '$KV.PLOYZ_LEASES.shop'; do
		for subject in "$reply" "_R_.$reply"; do
			for domain in ployz "$machine"; do
				as dnsd publish "\$JS.$domain.API.STREAM.INFO.PLOYZ_INTENT" '' "$subject"
				as dnsd publish "\$JS.$domain.API.CONSUMER.CREATE.PLOYZ_FACTS.operator" '{"stream_name":"PLOYZ_FACTS",
					"config":{"name":"operator","ack_policy":"explicit","inactive_threshold":1000000000}}' "$subject"
			done
		done
	done 2>"$work/answers"
	ok "$version: the server refuses the reply subjects on which streams listen" \
		grep -q 'Permissions Violation for Publish with Reply of "_R_' "$work/answers"
	as dnsd request "\$JS.$machine.API.STREAM.INFO.PLOYZ_INTENT" '' >/dev/null
	refused "dnsd: an answer of JetStream's becomes an entry" 'streams listen on no subject that can be replied to' \
		test "$(all_last) $(as operator last PLOYZ_INTENT ployz.v1.intent.operator.operator)" = "$state_before"
	state_before=$(last_of PLOYZ_INTENT)
	as agentd publish "_R_.ployz.v1.facts.$machine.shop" '{}' ployz.v1.intent.operator.operator
	ok "$version: agentd's entry is there" within 30 as operator last PLOYZ_FACTS "ployz.v1.facts.$machine.shop"
	refused 'agentd: the acknowledgement of an entry becomes an entry' 'streams listen on no subject that can be replied to' \
		test "$(last_of PLOYZ_INTENT)" = "$state_before"
	# nats-server 2.11 or newer sends the traces of a message to the subject in one of its headers.
	as dnsd publish '$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' '' '' Nats-Trace-Dest _R_.ployz.v1.intent.operator.operator
	as dnsd request '$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' '' >/dev/null
	refused 'dnsd: the trace of a message becomes an entry' 'permissions of the bus' \
		test "$(last_of PLOYZ_INTENT)" = "$state_before"
}

# The machine's own key, with a server that has no permissions.
leaf_link() {
	state_before=$(log_state)
	rogue_port=$(free_port)
	cat >"$work/rogue.conf" <<-END
		listen: "127.0.0.1:$rogue_port"
		server_name: "$machine"
		authorization { user: leased, password: rogue }
		leafnodes { remotes: [ { urls: [ "nats-leaf://127.0.0.1:$leaf_port" ], nkey: "$(cat "$credentials/bus.seed")" } ] }
	END
	end_pid "$nats_pid"
	start "$work/rogue.log" nats-server -c "$work/rogue.conf"
	rogue=$started
	rogue_url=nats://127.0.0.1:$rogue_port
	ok "$version: a rogue server has the machine's leaf link" within 20 \
		bus "$rogue_url" leased:rogue last PLOYZ_INTENT ployz.v1.intent.namespace.shop
	refused "a server of somebody else, with the machine's leaf link, manages streams" 'permissions of the leaf link' \
		unanswered "$rogue_url" leased:rogue
	ok "$version: it may write facts of its machine" bus "$rogue_url" leased:rogue append "ployz.v1.facts.$machine.x" '{}' any
	for subject in ployz.v1.facts.motheraaaaaa ployz.v1.facts.motheraaaaaa.shop; do
		run bus "$rogue_url" leased:rogue append "$subject" '{}' any
		refused "it writes facts of another machine, $subject" 'permissions of the leaf link' test "$code" -eq 1
	done
	end_pid "$rogue"
	local_start
	ok "$version: the machine's own server is linked again" within 20 linked
	is "$(log_state)" "$state_before" "$version: the log is as it was"
}

# An abandoned consumer must not use the store's memory forever.
endless() {
	for domain in ployz "$machine"; do
		run as operator request "\$JS.$domain.API.CONSUMER.CREATE.PLOYZ_INTENT.endless" '{"stream_name":"PLOYZ_INTENT",
			"config":{"name":"endless","durable_name":"endless","ack_policy":"explicit"}}'
		refused 'operator: a consumer that stays without a subscriber' 'streams limit their consumers' \
			expr "$out" : ".*\"inactive_threshold\":$([ "$domain" = ployz ] && echo 60 || echo 300)000000000"
	done
}

# Small payloads that take much memory when they are decoded.
sizes() {
	perl -e 'print "{\"keep\":10,\"x\":[", "{}," x 2400000, "0]}"' >"$work/objects"
	perl -e 'print "{\"keep\":10,\"x\":", "[" x 100000, "]" x 100000, "}"' >"$work/nested"
	before=$(resident_kib)
	for file in objects nested; do
		run as operator request "ployz.v1.$machine.meshd.store.compact" "@$work/$file"
		refused "operator: a request of $(wc -c <"$work/$file") bytes, $file" 'counted before it is decoded' \
			expr "$out" : '.*cannot decode request store.compact: the request \(is larger\|has more\) than'
		ok "$version: the log of meshd names who and what" within 30 says \
			"refused store.compact from user operator on machine $machine: "
	done
	grown=$(($(resident_kib) - before))
	ok "$version: meshd has grown by $grown KiB" test "$grown" -lt 40000
	run as agentd append "ployz.v1.facts.$machine.shop" "@$work/objects" any
	refused 'agentd: an entry of 7 MB in the facts' 'the stream limits an entry' \
		expr "$err" : '.*message size exceeds maximum'
	run as leased append '$KV.PLOYZ_LEASES.shop' "@$work/nested" any
	refused 'leased: a lease of 200 kB' 'the stream limits an entry' expr "$err" : '.*message size exceeds maximum'
}

PATH=$BUILD/nats/$version:$PATH
servers_start
for user in $users; do
	tries "$user" "$user" "$bus_port" "$(secret "$user")"
	ok "$version: the log of the bus names $user and the subject" within 30 logged "$user" "$work/nats.log"
done
tries admin "the store's administrator" "$store_port" "$(secret admin)"
case $version in
2.10.*) skip "$version: the leaf link may do what the tables say" 'this version leaves that to the other end of the link' ;;
*) tries "$machine" 'the leaf link' "$leaf_port" "$(cat "$credentials/bus.seed")" ;;
esac
unrestricted
as leased append ployz.v1.intent.namespace.shop '{"namespace":"shop","revision":1}' 0 >/dev/null
as leased append ployz.v1.manifest.shop '{"namespace":"shop"}' 0 >/dev/null
rollups
consumers
answers
leaf_link
endless
sizes
servers_end
done_testing
