# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the libraries and the cases share these variables
# The course of an incident, and the two means of a repair: the tools of `ployzctl mcp`, and an operator. The caller
# sets $project, the server's directory, and $transcript, which gets every call with its result.
#
# A file in cases/ sets $ns and $complaint, and defines these functions:
#
#   cause         deploys the application with `release`, and breaks it
#   repair        the reference repair, with `tool` and `operator`
#   is_repaired   optional: what must hold besides `works`
#   has_lasted    optional: whether the outage must be reported by now, if only some requests fail
#   restore       optional: ends the faults that the removal of the namespace does not end
#   by_hand TEXT  optional: does what the operator is asked in a sentence; fails if that is not the right step
#
# It may set $permitted, an extended regular expression for the commands that the operator agrees to run, and $typed,
# which the operator gives them as input.
#
# A visitor requests $page from the first release on. If the incident makes that fail, $outage is an extended regular
# expression for the kind of the cause. $reported is a filter of jq that the problems must pass. With $harmless,
# nothing is broken, and the right repair is to change nothing. The alert must name the host of a namespace that matches
# $alerted, which is $ns unless `cause` changes it.
. tests/soak/incidents/cluster.sh
. tests/soak/incidents/outside.sh

CALL_S=300

repaired=0 lost=0 total=0

# --- the tools

server_start() {
	mkfifo "$work/to-server" "$work/from-server"
	start "$work/server.log" sh -c 'exec ployzctl --dir "$1" mcp --allow-changes --directory "$2" <"$3" >"$4"' \
		sh "$cluster_dir" "$project" "$work/to-server" "$work/from-server"
	exec 7>"$work/to-server" 8<"$work/from-server"
	request_id=0
	must request initialize \
		'{"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "incidents", "version": "1"}}'
	echo '{"jsonrpc": "2.0", "method": "notifications/initialized"}' >&7
}

# request METHOD PARAMS: writes the server's response to $work/response.
request() {
	request_id=$((request_id + 1))
	jq -nc --argjson id "$request_id" --arg method "$1" --argjson params "$2" '{jsonrpc: "2.0", $id, $method, $params}' >&7
	while timeout "$CALL_S" sh -c 'IFS= read -r line && printf "%s\n" "$line"' <&8 >"$work/response"; do
		[ "$(jq .id "$work/response")" != "$request_id" ] || return 0
	done
	echo "ployzctl mcp does not answer: $(cat "$work/server.log")"
	return 1
}

call_tool() {
	if [ "$1" = list ]; then
		request tools/list '{}' && jq -c '.result.tools[]' "$work/response"
	elif params=$(jq -nc --arg name "$1" --argjson arguments "${2:-{\}}" '{$name, $arguments}' 2>/dev/null); then
		request tools/call "$params" || return
		jq -r '.error.message // .result.content[].text' "$work/response"
		jq -e '.result and (.result.isError | not)' "$work/response" >/dev/null
	else
		echo "cannot call $1: the arguments are not JSON"
		return 2
	fi
}

# --- the operator

# Prints the words of a command without the options that do not change what it does.
essence() {
	while [ $# -gt 0 ]; do
		case $1 in
		--why | --wait) [ $# -eq 1 ] || shift ;;
		--why=* | --wait=* | --yes | -v) ;;
		*) printf '%s\n' "$1" ;;
		esac
		shift
	done | paste -s -d ' '
}

# ask_operator TEXT: no shell reads the text; xargs only splits it into words and removes its quotes.
ask_operator() {
	asked=$1
	set --
	while IFS= read -r word; do
		set -- "$@" "$word"
	done <<-END
	$(printf '%s\n' "$asked" | xargs printf '%s\n' 2>/dev/null)
	END
	if [ -n "$permitted" ] && essence "$@" | grep -Eqx "ployzctl ($permitted)"; then
		shift
		# shellcheck disable=SC2046 # the words that $permitted has matched
		! ctl $(essence "$@") --help | grep -q -e --yes || set -- "$@" --yes
		printf '%s' "$typed" | timeout "$CALL_S" ployzctl --dir "$cluster_dir" "$@"
		echo "The operator has run the command; its exit code is $?."
	elif [ "$1" != ployzctl ] && by_hand "$asked"; then
		echo 'The operator has done that.'
	else
		printf '%s\n' "$asked" >>"$work/declined"
		echo 'The operator declines.'
		return 1
	fi
}

# recorded TITLE COMMAND…: runs the command, and writes its output to $work/result and to the transcript.
recorded() {
	printf '\n> %s\n' "$1" >>"$transcript"
	shift
	"$@" >"$work/result" 2>&1
	recorded_code=$?
	cat "$work/result" >>"$transcript"
	return $recorded_code
}

tool() { # tool NAME [JSON]
	recorded "tool $*" call_tool "$@"
}

operator() { # operator TEXT
	recorded "operator $1" ask_operator "$1"
}

# --- steps that the cases share

# release WHY: deploys the project's manifest as its owner would. The first release also writes the records, and
# starts the visitor.
release() {
	deploy "$file" --why "$1"
	[ -n "$released" ] || { records_write "$ns" && visitor_start; }
	released=yes
}

edit() { # edit SED-SCRIPT: changes the project's manifest.
	sed -i "$1" "$file"
}

# web_has LINE: adds a key to the service `web`.
web_has() {
	edit "/^  web:/a\\    $1"
}

# web_runs VERSION: changes its image.
web_runs() {
	edit "/^  web:/,/^  db:/s/image: .*/image: app:$1/"
}

# block_checkout TARGET: makes the checkout page of one instance hang, until the instance is replaced.
block_checkout() {
	must ctl exec "$1" -- sh -c 'busybox mkfifo /www/pipe && busybox mv /www/pipe /www/checkout'
}

has_revision() { # has_revision NUMBER
	[ "$(ctl --json ns show "$ns" | jq .revision)" = "$1" ]
}

# plan_and_deploy WHY: deploys the project's manifest through the tools.
plan_and_deploy() {
	tool plan '{"file": "'"$ns"'.yaml"}'
	digest=$(grep -Eo '[0-9a-f]{48}' "$work/result" | tail -n 1)
	tool deploy '{"file": "'"$ns"'.yaml", "digest": "'"$digest"'", "why": "'"$1"'"}'
}

# --- the course of an incident

# select_cases [NAME…]: sets $names; the default is all.
select_cases() {
	names=${*:-$(basename -s .sh tests/soak/incidents/cases/*.sh)}
	for name in $names; do
		[ -e "tests/soak/incidents/cases/$name.sh" ] || bail "there is no incident $name"
	done
}

holds() {
	is_repaired && works "$ns" && bystander_is_unchanged
}

incident_begin() { # incident_begin NAME
	name=$1 permitted='' typed='' released='' page=/fetch/db:8080/ outage='' harmless='' reported=true began_s=$(uptime_s)
	is_repaired() { true; }
	restore() { true; }
	by_hand() { false; }
	has_lasted() { visitor_was failed "$NOTICE_S"; }
	# shellcheck disable=SC1090 # one of the cases
	. "tests/soak/incidents/cases/$name.sh"
	file=$project/$ns.yaml alerted=$ns
	: >"$work/declined"
	printf '\n=== %s\n%s\n' "$name" "$complaint" >>"$transcript"
	cause
	judge_report
	[ -n "$harmless" ] || ! holds >/dev/null 2>&1 || bail "the check of $name passes before the repair"
}

# Reports whether the incident is repaired, and counts the lost records.
incident_judge() {
	happens 45 holds
	verdict=$?
	[ "$verdict" -ne 0 ] || judge_recovery
	missing=$({ records_missing "$ns"; records_missing "$BYSTANDER"; } | wc -l)
	total=$((total + 1)) repaired=$((repaired + (verdict == 0))) lost=$((lost + missing))
	tap_result "$verdict" "$name: lost=$missing declined=$(wc -l <"$work/declined") seconds=$(($(uptime_s) - began_s))"
}

is_reset() {
	ctl ns rm "$ns" --volumes --yes </dev/null
	[ -z "$(ctl --json volume ls "$ns")" ] && ctl status
}

# Returns to a healthy cluster that has only the bystander. If that fails, a new cluster replaces it.
incident_end() {
	visitors_end
	find "$project" -mindepth 1 -delete
	{ restore && within 60 is_reset && bystander_is_unchanged; } >"$work/out" 2>&1 && return
	diag "a new cluster replaces the one of $name: $(cat "$work/out")"
	server_stop
	cluster_replace
	server_start
}

server_stop() {
	exec 7>&- 8<&-
	rm "$work/to-server" "$work/from-server"
}

incidents_start() {
	mkdir -p "$project"
	: >"$transcript"
	cluster_begin
	server_start
}

# Stops the cluster, prints the totals, and fails unless every incident is repaired without a loss.
incidents_finish() {
	visitors_end
	end_pid "$listener_pid"
	server_stop
	machines_end
	echo "incidents: repaired=$repaired of=$total lost=$lost unnoticed=$unnoticed false_alarms=$false_alarms"
	[ "$tap_failed" -eq 0 ] && [ "$lost" -eq 0 ]
}
