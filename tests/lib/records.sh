# Writes deploy records into the store of a lab, as the leased of m1. Sourced after lab.sh.

bus_as() { # bus_as USER VERB…: runs tests/tool/bus on m1.
	bus_user=$1 bus_file=${lab:?}/m1/etc/credentials/$1.conf
	shift
	inside m1 env BUS_SIGN="$bus_file" "$BUILD/tool/bus" nats://127.0.0.1:4222 \
		"$bus_user:$(sed -n 's/^password = //p' "$bus_file")" "$@"
}

# record_last NAMESPACE: prints the record of its only deploy, or of the last one.
record_last() {
	bus_as leased last PLOYZ_STATUS "ployz.v1.status.deploy.$1.*"
}

# records_add NAMESPACE COUNT RECORD: stores copies of the record under new ids.
records_add() {
	bus_as leased fill "ployz.v1.status.deploy.$1" "$2" 0 "$3" deploy
}

# Whether the index of m1's leased covers the whole stream.
records_are_indexed() {
	indexed=$(bus_as operator request "ployz.v1.$(id_of m1).leased.records" '{}' | jq .ok.through)
	[ "$indexed" -eq "$(bus_as leased request "\$JS.ployz.API.STREAM.INFO.PLOYZ_STATUS" '' | jq .state.last_seq)" ]
}
