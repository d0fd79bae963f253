#!/bin/sh
# test: long, 471 s; needs: agents clients mcp-clients
# The official TypeScript SDK, and the Inspector in both revisions of the protocol, list and call every tool of
# `ployzctl mcp` on three machines with real engines. Each client has a namespace and a key of its own.
# shellcheck disable=SC2016,SC2154 # backquotes in patterns; the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
export NODE_PATH="$BUILD/clients/node_modules"
[ -e "$BUILD/clients/complete" ] || bail 'cannot find the clients; run `make check-agents`'
apart "$0"
. tests/cluster/volumes/service.sh

CLIENTS=${CLIENTS:-sdk legacy modern}
SECRET=swordfish-4711
export HOME="$work/home" NODE_COMPILE_CACHE="$work/compiled"
mkdir "$HOME" "$work/project"
calls=0

# serves CONTEXT OPTION…: makes these the options of the server that the clients start. It records their requests.
serves() {
	serves_key=$1
	shift
	printf '#!/bin/sh\ntee -a %s | %s mcp --context %s %s\n' "$work/$client.requests" "$BUILD/bin/ployzctl" \
		"$work/$serves_key.conf" "$*" >"$work/server"
	chmod 755 "$work/server"
}

request() { # request [TOOL ARGUMENTS]: prints the result.
	if [ "$client" = sdk ]; then
		node tests/cluster/agents/sdk.mjs "$work/server" "$@"
	else
		[ $# -eq 0 ] && set -- tools/list --strict || set -- tools/call --tool-name "$1" --tool-args-json "$2"
		"$NODE_PATH/.bin/mcp-inspector" --cli "$work/server" --protocol-era "$client" --method "$@"
	fi 2>"$work/errors" </dev/null
}

# tool NAME ARGUMENTS: calls it, and sets $text to `ok` or `error`, and the text of the result.
tool() {
	calls=$((calls + 1))
	echo "$1" >>"$work/$client.called"
	text=$(request "$@" | jq -r '(if .isError then "error " else "ok " end) + .content[0].text')
	[ -n "$text" ] || text=$(cat "$work/errors")
	printf '%s\n' "$text" >>"$work/results"
	[ -z "${SHOW-}" ] || diag "$1 $2: $text"
}

# gives NAME ARGUMENTS REGEX WHAT: the result, joined to one line, matches.
gives() {
	tool "$1" "$2"
	like "$(printf '%s' "$text" | tr -s '\n ' ' ')" "$3" "$client: $1 $4"
}

manifest() { # manifest NAME [ARGUMENT…]: `web` answers with this name.
	manifest_name=$1
	shift
	journal_manifest "$client" "$db_machines"
	cat <<-END
	  web:
	    image: $image
	    pull: never
	    command: [/bin/testsvc, --name, $manifest_name$(for word; do printf ', "%s"' "$word"; done)]
	    env: {PASSWORD: {secret: password}}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [www.$client.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 500ms, retries: 120}
	    stop_grace: 1s
	    placement: {machines: [m2, m3]}
	END
}

digest() {
	printf '%s\n' "$text" | sed -n 's/^digest //p'
}

web_is() { # web_is NAME WHAT
	ok "$client: $2" within 30 answers "www.$client.test" / "$1"
}

machines_of() { # machines_of SERVICE: prints the machines of its committed slots.
	ctl --json ns show "$client" | jq -r --arg name "$1" '.. | objects | select(.name? == $name) | .slots[]?.machine' |
		sed "s/$m2/m2/; s/$m3/m3/" | sort -u | xargs
}

has_ended() { # has_ended DEPLOY
	ctl deploy show "$1" | grep -q '^phase  *done'
}

deploys() {
	db_machines=m2
	manifest one >"$work/project/$client.yaml"
	gives plan "{\"file\": \"$client.yaml\"}" '^ok .*exit code 1 \(there are changes\).* digest [0-9a-f]{48}' 'reads a file'
	first=$(digest)
	gives deploy "{\"file\": \"$client.yaml\", \"digest\": \"$first\", \"why\": \"first\"}" '^ok .*committed revision 1' \
		'runs the plan'
	web_is one 'the service answers'

	db_machines='m2, m3'
	source=$(manifest two | jq -Rs .)
	gives plan "{\"manifest\": $source}" '^ok .* digest [0-9a-f]{48}' 'reads a text'
	second=$(digest)
	gives deploy "{\"manifest\": $source, \"digest\": \"$first\", \"why\": \"stale\"}" '^error .*exit code 5 ' \
		'refuses the digest of another plan'
	gives deploy "{\"manifest\": $source, \"digest\": \"$second\", \"why\": \"second\"}" '^ok .*committed revision 2' \
		'runs the plan of a text'
	gives history "{\"namespace\": \"$client\", \"compare\": 1}" '^ok .*services.web ~ command: .*one.* to .*two' \
		'compares revisions'
	manifest three >"$work/project/$client.yaml"
	deploy "$work/project/$client.yaml"
	gives rollback "{\"namespace\": \"$client\", \"why\": \"undo\"}" '^ok .*committed revision 4' commits
	web_is two 'the earlier revision answers'
	gives restart "{\"target\": \"$client/web\", \"why\": \"fresh\"}" '^ok .*1 to replace.*committed revision 5' commits
	gives scale "{\"service\": \"$client/web\", \"replicas\": 2, \"why\": \"load\"}" '^ok .*1 to start.*committed revision 6' commits
	is "$(machines_of web)" 'm2 m3' "$client: there is a replica on each machine"
}

reads() {
	gives describe "{\"namespace\": \"$client\"}" "^ok .*www.$client.test" 'shows the route'
	gives doctor '{}' '^ok ployzctl doctor: exit code [01] ' runs
	gives ps "{\"namespace\": \"$client\"}" '^ok .* db .* web .* web ' 'lists the instances'
	gives logs "{\"target\": \"$client/web\", \"tail\": 5}" '^ok .*untrusted source.*web/0 \| two: listens' 'marks the output'
	gives events "{\"namespace\": \"$client\"}" "^ok .*$client-agent.*undo" 'shows who and why'
	gives history "{\"namespace\": \"$client\"}" '^ok .* first .* second .* undo .* fresh .* load' 'has each reason'
	gives history "{\"namespace\": \"$client\", \"revision\": 6}" '^ok .*secret: password' 'shows a manifest'
	gives trace "{\"url\": \"http://www.$client.test/\"}" '^ok .*exit code 0 ' 'finds no failure'
	gives help '{"verb": "lease break"}' '^ok .*Usage: ployzctl lease break' 'explains a verb'
}

recovers() {
	gives heal '{"unreachable_for": "0s", "why": "m2 is dead"}' '^ok .*1 slot moved' 'moves a replica'
	is "$(machines_of web)" m3 "$client: no replica is on the dead machine"
	like "$(ctl ns history "$client")" ' heal .*m2 is dead' "$client: the reason is stored"
	failover="\"service\": \"$client/db\", \"why\": \"m2 is dead\""
	gives failover "{$failover}" '^error .*exit code 5 .*--accept-loss [0-9hms]+:[0-9a-f]{8}' 'states the loss'
	loss=$(printf '%s\n' "$text" | sed -n 's/.*--accept-loss //p')
	is "$(machines_of db)" m2 "$client: and changes nothing"
	gives failover "{$failover, \"accept_loss\": \"$loss\"}" '^ok .*exit code 7 ' commits
	ok "$client: the service has the data of the standby" within 30 answers "$client.test" /health ready
	is "$(get "$client.test" /file/data/journal | xargs)" kept "$client: and not the later write"
}

machines_start 3
gateway=$(address m1):80
m2=$(id_of m2) m3=$(id_of m3)
printf %s $SECRET >"$work/secret"

for client in $CLIENTS; do
	must ctl operator add "$client-agent" --namespaces "$client" --file "$work/$client.conf"
	must ctl secret set "$client/password" -f "$work/secret"
	serves "$client" --allow-changes --directory "$work/project"
	request | jq -r '.tools[].name' | sort >"$work/$client.listed"
	deploys
	reads
	get "$client.test" /append/kept/data/journal >/dev/null
	must ctl volume standby "$client/data" --on m3
	is "$(get "$client.test" /append/lost/data/journal)" stored "$client: a write follows the standby"
	gives risk '{"machine": "m2"}' "^ok .*volume $client/data returns on machine m3 from its standby" 'names the standby'
done

# --- the key is the boundary, and a slow change continues

client=${CLIENTS%% *}
must ctl operator add reader --read-only --namespaces "$client" --file "$work/reader.conf"
serves reader --allow-changes
ctl ns history "$client" >"$work/before"
gives restart "{\"target\": \"$client\", \"why\": \"may not\"}" '^error .*cannot authorise' 'is refused with a key that only reads'
is "$(ctl ns history "$client")" "$(cat "$work/before")" 'and nothing has changed'

serves "$client" --allow-changes --timeout 10s
touch "$PLOYZ_FAILPOINT/$client.commit"
gives restart "{\"target\": \"$client/db\", \"why\": \"slow\"}" '^ok .*still running.*\{"deploy": "[a-z0-9]{12}"\}' \
	'returns the id of a deploy that takes long'
deploy=$(printf '%s\n' "$text" | sed -n 's/.*{"deploy": "\(.*\)"}.*/\1/p')
gives history "{\"deploy\": \"$deploy\"}" '^ok .* phase starting ' 'shows that it runs'
rm "$PLOYZ_FAILPOINT/$client.commit"
within 60 has_ended "$deploy"
gives history "{\"deploy\": \"$deploy\"}" '^ok .* phase done .* committed revision' 'shows that it has committed without its server'

# --- a machine dies

is_unreachable() {
	ctl heal --unreachable-for 0s --dry-run 2>&1 | grep -q 'm2 has been unreachable for at least'
}
fault kill m2 >/dev/null
within 90 is_unreachable || bail 'the loss of m2 is not noticed'
for client in $CLIENTS; do
	serves "$client" --allow-changes
	recovers
	is "$(sort -u "$work/$client.called")" "$(cat "$work/$client.listed")" "$client: has called every tool that it lists"
	case $client in
	legacy) wanted='"initialize"' unwanted=2026-07-28 ;;
	*) wanted=2026-07-28 unwanted='"initialize"' ;;
	esac
	is "$(grep -q "$wanted" "$work/$client.requests" && grep -c "$unwanted" "$work/$client.requests")" 0 \
		"$client: has used only its revision of the protocol"
done
is "$(get "www.$client.test" /env/PASSWORD)" $SECRET 'the service has the secret'
unlike "$(cat "$work/results")" $SECRET 'and no result has it'

echo "# figure tools=$(wc -l <"$work/$client.listed")"
echo "# figure calls=$calls"
done_testing
