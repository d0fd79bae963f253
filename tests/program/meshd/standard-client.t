#!/bin/sh
# test: gate, 39 s
# A standard NATS client with the operator's password, configured as ployz-wire(7) describes, can read but cannot write.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/meshd.sh

plain_path=$PATH

# example WORD: prints the text after WORD in the examples of the manual.
example() {
	sed -n "/^\.Sh EXAMPLES/,\$s/.* $1 \([^ ']*\).*/\1/p" man/ployz-wire.7 | sed -n "s/\$machine/$machine/p"
}

client() { # client DOMAIN COMMAND NAME
	standard "nats://operator:$(secret operator)@127.0.0.1:$bus_port" "$(example --inbox-prefix)" "$@" 2>&1
}

api() { # api DOMAIN VERB
	client "$1" request "\$JS.$1.API.$2"
}

sorted() {
	xargs -n 1 | sort | xargs
}

reads() { # reads DOMAIN STREAMS
	like "$(api "$1" INFO)" '"streams": *[1-9]' "$version, domain $1: the account"
	like "$(api "$1" STREAM.NAMES)" '"PLOYZ_FACTS"' 'the names of the streams'
	is "$(client "$1" streams '' | sorted)" "$(echo "$2" | sorted)" 'their list'
	like "$(client "$1" ordered PLOYZ_INTENT)" '^_R_\.ployz\.v1\.intent\.[^ ]* \{' 'an ordered consumer'
}

reader() { # reader COMMAND NAME
	standard "nats://reader:$(secret operator)@127.0.0.1:$bus_port" _INBOX.reader '' "$@" 2>&1
}

has_value() {
	[ "$(reader lease shop)" = "$1" ]
}

reader_reads() {
	is "$(reader streams '' | sorted)" "$(echo "$mirrors KV_PLOYZ_LEASES" | sorted)" "$version: the reader lists streams"
	like "$(reader ordered PLOYZ_INTENT)" '^_R_\.ployz\.v1\.intent\.[^ ]* \{' 'has an ordered consumer'
	like "$(reader pull PLOYZ_INTENT)" '^\{' 'has a pull consumer'
	ok 'gets a value from the bucket' within 20 has_value '{"state":"free"}'
	as leased append '$KV.PLOYZ_LEASES.shop' '{"state":"held"}' 1 >"$work/out"
	ok 'and a later value' within 20 has_value '{"state":"held"}'
	is "$(client "$machine" lease shop)" '{"state":"held"}' 'so does the operator'
}

created() {
	for domain in ployz "$machine"; do
		api "$domain" STREAM.INFO.PLOYZ_INTENT | grep -o '"created":"[^"]*"'
	done
}

# The server answers a pull request without entries with an empty message, which is a valid request to delete a stream.
reader_cannot_write() {
	before=$(created)
	set -- "nats://127.0.0.1:$bus_port" "reader:$(secret operator)"
	run bus "$@" request '$JS.API.CONSUMER.CREATE.PLOYZ_MANIFESTS.empty' \
		'{"stream_name":"PLOYZ_MANIFESTS","config":{"name":"empty","ack_policy":"none"}}'
	like "$out" '"name":"empty"' "$version: the reader has a consumer without entries"
	for reply in '$JS.API.STREAM.DELETE.PLOYZ_INTENT' '$JS.ployz.API.STREAM.DELETE.PLOYZ_INTENT' '$KV.PLOYZ_LEASES.shop'; do
		ok "it pulls with the reply subject $reply" \
			bus "$@" publish '$JS.API.CONSUMER.MSG.NEXT.PLOYZ_MANIFESTS.empty' '{"batch":1,"no_wait":true}' "$reply"
	done
	ok 'the bucket is unchanged' has_value '{"state":"held"}'
	is "$(created)" "$before" 'so are the store and the mirror'
}

# An operator who knew the name of a consumer could delete or change it.
hides_consumers() {
	as operator request '$JS.ployz.API.CONSUMER.CREATE.PLOYZ_FACTS.own' \
		'{"stream_name":"PLOYZ_FACTS","config":{"name":"own","ack_policy":"none","deliver_policy":"new"}}' >"$work/out"
	like "$(api ployz CONSUMER.INFO.PLOYZ_FACTS.own)" '"name":"own"' "$version: the state of an own consumer"
	run api ployz CONSUMER.NAMES.PLOYZ_FACTS
	is "$(json '"@{$j->{consumers}}"')" own "the names of consumers leave out the mirror's, which is direct as those of daemons"
	run api ployz CONSUMER.LIST.PLOYZ_FACTS
	is "$(json 'join " ", map { $_->{name} } @{$j->{consumers}}')" own 'so does their list'
}

cannot_write() {
	before=$(all_last)
	# The empty answer to a pull would be a valid request to delete the stream.
	for subject in '$JS.ployz.API.CONSUMER.MSG.NEXT.PLOYZ_FACTS.own' '$JS.ACK.PLOYZ_FACTS.own.1.1.1.1.0' \
		'$KV.PLOYZ_LEASES.shop' '$JS.ployz.API.$KV.PLOYZ_LEASES.shop' '_R_.$KV.PLOYZ_LEASES.shop'; do
		run as operator publish "$subject" '{"batch":1,"no_wait":true}' '$JS.API.STREAM.DELETE.PLOYZ_INTENT'
		ok "$version: refused: $subject" within 30 sh -c 'grep "Publish Violation" "$1" | grep -F "\"$2\""' sh \
			"$work/nats.log" "$subject"
	done
	is "$(all_last)" "$before" 'the streams are as they were'
}

# The store is started as its unit does it. Without ExecStartPre=, the heartbeats of this consumer delete the stream.
restart_store() {
	run as operator request '$JS.ployz.API.CONSUMER.CREATE.PLOYZ_FACTS.late' '{"stream_name":"PLOYZ_FACTS","config":{"name":"late",
		"ack_policy":"none","idle_heartbeat":100000000,"deliver_subject":"$JS.API.STREAM.DELETE.PLOYZ_INTENT"}}'
	like "$out" '"name":"late"' "$version: a consumer that would deliver to a request of the server"
	store_end
	eval "$(sed -n "s,^ExecStartPre=-\(.*\)/var/lib/ployz,\1$work,p" meshd/units/ployz-store.service)"
	store_start
	within 30 linked
	like "$(api ployz CONSUMER.INFO.PLOYZ_FACTS.late)" 'consumer not found' 'does not outlast a restart'
	is "$(all_last)" "$before" 'the streams do'
}

for kind in oldest newer; do
	if ! version=$(nats_version $kind); then
		skip "the $kind nats-server" "there is no $kind nats-server"
		continue
	fi
	PATH=$BUILD/nats/$version:$plain_path
	rm -rf "${work:?}/etc" "${work:?}/lib" "$work/store" "$work/bus" "$work/run"
	cluster_begin
	within 30 says ': ready' && within 30 mirrored || bail "no cluster: $(cat "$work/meshd.log")"
	like "$(client ployz request "$(example request)")" '^\{"ok":' "$version: the request of the manual"
	reads ployz "$all"
	ok "$version: the local copy of the bucket" within 20 client "$machine" bucket PLOYZ_LEASES
	reads "$machine" "$mirrors KV_PLOYZ_LEASES"
	as leased append '$KV.PLOYZ_LEASES.shop' '{"state":"free"}' 0 >"$work/out"
	is "$(client ployz bucket PLOYZ_LEASES)" 1 "$version: the status of the bucket"
	is "$(client ployz ordered KV_PLOYZ_LEASES)" '_R_.$KV.PLOYZ_LEASES.shop {"state":"free"}' 'its values'
	reader_reads
	reader_cannot_write
	hides_consumers
	cannot_write
	restart_store
	end_pid "$meshd_pid"
	end_pid "$nats_pid"
	store_end
done
done_testing
