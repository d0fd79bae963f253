# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# Copies the Compose project of an example to $project, deploys it, and sends requests to it. The test sets these first:
#
#   EXAMPLE    its directory in examples/, and its namespace
#   HOST       the host of all requests
#   READ_PATH  the path that the readers request
#   WRITES     the kinds of writes, sorted; each has a function `write_KIND NAME MACHINE`

builder=m2  # the machine whose engine builds the image
observer=m1 # a member, through which the state is read
period=0    # the number of times that the clients have been started
lost=0
: >"$work/written"
: >"$work/lost"

project=$work/$EXAMPLE
cp -r "examples/$EXAMPLE" "$project"

# --- deploys

# with_engine MACHINE COMMAND…: runs the command with that machine's engine.
with_engine() (
	export DOCKER_HOST="unix://$lab/$1/run/docker.sock"
	shift
	"$@"
)

# operate VERB…: runs ployzctl in the project's directory, as an operator on $builder.
operate() {
	with_engine "$builder" in_project on "$builder" "$@"
}

# replaces SERVICES NAME VERB…: the command succeeds, and exactly these services get new containers.
replaces() {
	replaces_expected=$1 replaces_name=$2
	shift 2
	containers "$EXAMPLE" >"$work/before" 2>"$work/out"
	run operate "$@"
	is "$code: $(replaced_since "$work/before" "$EXAMPLE")" "0: $replaces_expected" "$replaces_name" && return
	diag "$out$err"
	return 1
}

# instance NAMESPACE SERVICE FIELD: prints a field of the service's ready instance.
instance() {
	on "$observer" --json ps "$1" | jq -r "select(.service == \"$2\" and .state == \"ready\") | .$3"
}

machine_of() { # machine_of SERVICE
	on "$observer" ps "$EXAMPLE" | awk -v service="$1" '$2 == service { print $4 }' | sort -u
}

# is_missed MACHINE: whether another machine has noticed that it is off, and can use the store.
is_missed() {
	missed_by=$(others "$1" | cut -d ' ' -f 1)
	on "$missed_by" status | grep -Eq "^ +(cause: )?machine $1 does not answer[^,]" && on "$missed_by" ns history "$EXAMPLE"
}

# --- clients

# writer KIND: writes until clients_stop. Only an acknowledged write is listed in $work/written.
writer() {
	count=0
	while :; do
		for gateway in $members; do
			[ ! -e "$work/stop" ] || return 0
			count=$((count + 1))
			if "write_$1" "$1-$period-$count" "$gateway" >"$work/answer.$1" 2>&1; then
				echo "$1-$period-$count" >>"$work/written"
				echo good
			else
				echo "failed at $(date +%T): $1-$period-$count: $(cat "$work/answer.$1")" | paste -s -d ' '
			fi
			sleep 1
		done
	done
}

# Starts the writers, and 8 requests a second to each gateway.
clients_start() {
	period=$((period + 1))
	rm -f "$work/stop" "$work"/load.*
	load_pids='' writer_pids=''
	for member in $members; do
		start "$work/load.$member" load -k 1 -n 1 -r 4 -H "$HOST" "$(address "$member"):80" "$READ_PATH"
		load_pids="$load_pids $started"
	done
	for kind in $WRITES; do
		start "$work/writer.$kind" writer "$kind"
		writer_pids="$writer_pids $started"
	done
	writes_continue || bail "the writers do not start: $(cat "$work"/writer.*)"
}

# Waits for a further write of each kind.
writes_continue() {
	within 60 has_written_since "$(wc -l <"$work/written")"
}

has_written_since() { # has_written_since COUNT
	[ "$(tail -n "+$(($1 + 1))" "$work/written" | cut -d - -f 1 | sort -u | xargs)" = "$WRITES" ]
}

# clients_check NAME: stops the clients, and checks that none of their requests has failed.
clients_check() {
	writes_continue
	clients_stop
	is "$unanswered" 0 "none of $sent requests fails $1" ||
		diag "$(grep -vx good "$work"/load.* "$work"/writer.* | head -n 60)"
}

# Prints the time of the slowest request of the readers, after clients_check.
held_ms() {
	sed -n 's/.* max_ms \([0-9]*\).*/\1/p' "$work"/load.* | sort -n | tail -n 1
}
