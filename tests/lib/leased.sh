# Runs leased with real nats-servers and a real placerd; tests/tool/neighbours simulates the other daemons. Sourced
# after fixture.sh and bus.sh. leased_world starts the two servers and creates the streams; machine_start starts a
# machine without its leased.

bus=$BUILD/tool/bus

ask() { # ask MACHINE VERB JSON
	"$bus" "$bus_url" request "ployz.v1.$1.leased.$2" "$3"
}

ask_deploy() { # ask_deploy MACHINE ID IMAGE [NAMESPACE]
	ask "$1" deploy "{\"deploy\":\"$2\",\"operator\":\"$2@desk\",\"yes\":true,\"manifest\":{\"namespace\":\"${4-shop}\",\"services\":{\"web\":{\"image\":\"$3\",\"replicas\":2}}}}"
}

phase() { # phase ID
	"$bus" "$bus_url" last PLOYZ_STATUS "ployz.v1.status.deploy.*.$1" 2>/dev/null | sed 's/.*"changed".*//; s/^{[^[]*"phase":"\([a-z_]*\)".*/\1/'
}

record() { # record MACHINE ID
	ask "$1" attach "{\"deploy\":\"$2\"}"
}

ended() { # ended MACHINE ID PHASE
	record "$1" "$2" | grep -q "\"epoch\":[0-9]*,\"phase\":\"$3\""
}

head_of() {
	"$bus" "$bus_url" last PLOYZ_INTENT "ployz.v1.intent.namespace.${1-shop}"
}

leased_start() { # leased_start MACHINE [BUS]: sets leased_MACHINE to its pid
	mkdir -p "$work/etc"
	start "$work/leased-$1.log" "$BUILD/bin/leased" --config "$work/none.conf" --bus "${2-$bus_url}" --machine "$1" \
		--credentials "$work/etc" --state "$work/leased-$1"
	eval "leased_$1=$started"
	within 30 grep -q 'leased: ready' "$work/leased-$1.log"
}

machine_start() { # Writes the member record of a machine, and starts its placerd and its simulated daemons.
	"$bus" "$bus_url" append "ployz.v1.intent.member.$1" \
		"{\"id\":\"$1\",\"name\":\"$1\",\"region\":\"default\",\"zone\":\"$1\",\"life_cycle\":\"active\",\"subnet\":\"10.101.1.0/24\"}" any >"$work/out"
	start "$work/placerd-$1.log" "$BUILD/bin/placerd" --config "$work/none.conf" --bus "$bus_url" --machine "$1" \
		--credentials "$work/etc" --state "$work/placerd-$1"
	within 30 grep -q 'placerd: ready' "$work/placerd-$1.log"
	start "$work/neighbours-$1.log" "$BUILD/tool/neighbours" "$bus_url" "$1"
	within 30 grep -q ready "$work/neighbours-$1.log"
}

leased_world() {
	bus_start || bail 'the two servers did not start'
	streams_make
}

# --- the contents of the log

# entries SUBJECT: prints the number of entries.
entries() {
	"$bus" "$bus_url" request '$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT' "{\"subjects_filter\":\"_R_.$1\"}" |
		sed -n 's/.*"subjects":{"[^"]*":\([0-9]*\)}.*/\1/p'
}

lease_of() {
	"$bus" "$bus_url" request '$JS.ployz.API.STREAM.MSG.GET.KV_PLOYZ_LEASES' "{\"last_by_subj\":\"_R_.\$KV.PLOYZ_LEASES.$1\"}" |
		sed -n 's/.*"data":"\([^"]*\)".*/\1/p' | base64 -d
}

# --- a relay between a machine's leased and the bus

. tests/lib/relay-nats.sh

said() { # MACHINE WHAT SUBJECT: whether the relay has reported this action for the subject.
	grep -Fqx -e "$2 $3" "$work/relay-$1.log"
}

# For each write of a deploy: the pattern by which the relay recognises it, and its subject.
HEAD=ployz.v1.intent.namespace
LEASE='$KV.PLOYZ_LEASES'

pattern() { # pattern WRITE NAMESPACE
	case $1 in
	lease | renewal) printf '^_R_\.\$KV\.PLOYZ_LEASES\.%s .*"state":"held"' "$2" ;;
	release) printf '^_R_\.\$KV\.PLOYZ_LEASES\.%s .*"state":"free"' "$2" ;;
	opening) printf '^_R_\.ployz\.v1\.intent\.namespace\.%s .*"open":' "$2" ;;
	commit) printf '^_R_\.ployz\.v1\.intent\.namespace\.%s (?!.*"open":)' "$2" ;;
	closing) printf '^_R_\.ployz\.v1\.intent\.namespace\.%s .*"outcome":' "$2" ;;
	esac
}

subject() { # subject WRITE NAMESPACE: prints the subject of that write.
	case $1 in
	lease | renewal | release) echo "_R_.$LEASE.$2" ;;
	*) echo "_R_.$HEAD.$2" ;;
	esac
}
