# shellcheck shell=sh
# shellcheck disable=SC2154 # behaviour.t sets the variables
# The commands of a project's file `steps`, and the comparison of what they have observed. Sourced by behaviour.t.
#
#   policy SETTING…                     the project needs this `ns policy`
#   change COMMAND…                     the command edits the project before its second deploy
#   fails PHASE                         `up` must fail in this phase
#   crash SERVICE…                      the processes of these services are killed
#   see NAME REGEX COMMAND…             an observation; under Compose, the command must succeed and print REGEX
#   stalled NAME REGEX COMMAND…         the same while the engine is suspended, before its restart
#   differs NAME PHASES REGEX PRINTED   in these phases, or `always`, Ployz shows REGEX instead, and a note or a warning
#                                       of `ployzctl convert` contains the text PRINTED
#
# The lines of an output are joined with spaces, and REGEX must match all of it. Without `differs`, Ployz must print
# exactly what Compose has printed. $version is v1 before the change, and v2 after it. A host path begins with $STORAGE.
# The deploy and the change also have the observation `outcome`, which is `succeeded` or `failed`.

MACHINE=192.0.2.1
# shellcheck disable=SC2034 # behaviour.t and the projects use it
OUTSIDE=192.0.2.2

# steps ACTION: runs the commands of the current project that belong to a phase, or to `observe`.
steps() {
	action=$1 steps_code=0
	# shellcheck disable=SC1090 # a different file for each project
	. "$sources/$project/steps"
	return "$steps_code"
}

policy() {
	[ "$action $side" != 'deploy ployz' ] || ployzctl ns policy "$project" "$@" || steps_code=1
}

checksums() {
	find . -type f -exec cksum {} + | sort
}

change() {
	[ "$action" = change ] || return 0
	before=$(checksums)
	"$@" && [ "$(checksums)" != "$before" ] || steps_code=1
}

fails() {
	[ "$action" != "$1" ] || echo failed >"$seen/outcome.expected"
}

# The engine would take `docker kill` for an operator's stop, and would not apply the restart policy.
crash() {
	[ "$action" = crash ] || return 0
	for service; do
		pids=$(running "$service" | xargs -r docker inspect --format '{{.State.Pid}}')
		[ -n "$pids" ] || steps_code=1
		for pid in $pids; do
			[ "$pid" -gt 0 ] && kill -KILL "$pid" && within 30 gone "$pid" || steps_code=1
		done
	done
}

see() {
	[ "$action" != observe ] || keep_observation "$@"
}

stalled() {
	[ "$action" != stall ] || keep_observation "$@"
}

keep_observation() {
	file=$seen/$1
	printf '%s\n' "$2" >"$file.expected"
	shift 2
	if "$@" >"$file.out" 2>"$file.err"; then
		paste -sd ' ' "$file.out"
	else
		echo "failure: $(cat "$file.out" "$file.err" | paste -sd ' ')"
	fi >"$file.$side"
}

differs() {
	[ "$action" = observe ] || return 0
	case " $2 " in
	' always ' | *" $phase "*) printf '%s\n' "$3" >"$seen/$1.differs" && printf '%s\n' "$4" >"$seen/$1.printed" ;;
	esac
}

# --- commands for observations

outside() {
	nsenter --net="/proc/$outside_pid/ns/net" "$@"
}

# page PORT [PATH]: sends a request from the other machine.
page() {
	outside curl -sSf --max-time 10 "http://$MACHINE:$1/${2-}"
}

# can COMMAND…: prints yes or no. The image has the same command.
can() {
	if "$@" >/dev/null 2>&1; then echo yes; else echo no; fi
}

# inside SERVICE SCRIPT: runs a shell script through `exec`.
inside() {
	if [ "$side" = compose ]; then
		timeout 60 "$compose" exec -T "$1" /bin/sh -ec "$2"
	else
		timeout 60 ployzctl exec "$project/$1" -- /bin/sh -ec "$2"
	fi
}

running() { # running SERVICE
	if [ "$side" = compose ]; then
		docker ps --quiet --filter "label=com.docker.compose.project=$project" --filter "label=com.docker.compose.service=$1"
	else
		docker ps --quiet --filter "label=ployz.namespace=$project" --filter "label=ployz.service=$1"
	fi
}

health() { # health SERVICE
	if [ "$side" = compose ]; then
		docker inspect --format '{{.State.Health.Status}}' "$(running "$1")"
	else
		ployzctl ps "$project/$1" | grep -Eow '(un)?ready' | sed s/ready/healthy/
	fi
}

# --- the comparison

# shows FILE REGEX-FILE: whether the observation has succeeded, is not empty, and matches.
shows() {
	grep -qs '[^ ]' "$1" && ! grep -q '^failure: ' "$1" && grep -Eqxf "$2" "$1"
}

describe() {
	echo "${1##*/}: '$(cat "$1.compose")' under Compose, '$(cat "$1.ployz" 2>/dev/null)' under Ployz"
}

# objections DIR SIDE: prints a line for each observation in DIR that is not acceptable. For the side `compose`, it
# examines only what Compose has shown.
objections() {
	for expected in "$1"/*.expected; do
		file=${expected%.*}
		if ! shows "$file.compose" "$expected"; then
			echo "$(describe "$file"); Compose must show $(cat "$expected")"
		elif [ "$2" = compose ]; then
			continue
		elif [ ! -e "$file.differs" ]; then
			cmp -s "$file.compose" "$file.ployz" || echo "$(describe "$file"); the difference is not declared"
		elif cmp -s "$file.compose" "$file.ployz" || ! shows "$file.ployz" "$file.differs"; then
			echo "$(describe "$file"); the declared difference, $(cat "$file.differs"), does not occur"
		elif ! grep -E '(^| )(note|warning): ' "$1/../printed" | grep -qFf "$file.printed"; then
			echo "$(describe "$file"); convert has not printed: $(cat "$file.printed")"
		fi
	done
	for declared in "$1"/*.differs; do
		[ ! -e "$declared" ] || [ -e "${declared%.*}.expected" ] || echo "${declared##*/} names no observation"
	done
}
