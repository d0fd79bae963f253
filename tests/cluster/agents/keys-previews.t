#!/bin/sh
# test: long, 105 s; needs: agents clients
# What narrow keys can do: a job creates, updates and removes previews, and a reader plans for someone else.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/cluster/agents/keys.sh

source_state() {
	ctl --json ns show shop | grep -Eo '"(revision|hash|instance)":[^,]*'
	ctl --json volume ls shop | grep -Eo '"(volume|name|state|generation)":[^,]*'
	ctl exec shop/web -- cat /data/file
}
before=$(source_state)

# --- patterns

web_manifest pr-1 1 first >"$work/pr.yaml"
ok 'a key with a pattern deploys a namespace that matches' key pattern deploy -f "$work/pr.yaml"
ok 'it runs commands there' key pattern exec pr-1/web -- true
like "$(key pattern top --once)" 'pr-1' 'it sees the usage of that namespace'
unlike "$(key pattern top --once; key pattern metrics | grep cpu)" 'shop' 'and of no other'
ok 'it schedules a command there' key pattern schedule add preview --cron @yearly -- restart pr-1
ok 'that schedule runs' key pattern schedule run preview
for ns in pr prod xpr-1 system; do
	run key pattern deploy -f "$work/pr.yaml" --namespace $ns
	like "$code $err" "^6 .*has no scope for namespace $ns" "it cannot deploy $ns"
done
run key pattern branch shop pr-2 --yes
like "$code $err" 'has no scope for namespace shop' 'it cannot branch another namespace'
must ctl operator add pattern --read-only --namespaces 'pr-*'
run ctl schedule run preview
isnt "$code" 0 'the schedule does not run after its creator has become read-only'
must ctl schedule rm preview
ok 'the changed operator has kept its key' key pattern logs pr-1
run key pattern logs shop
like "$code $err" 'has no scope for namespace shop' 'a read-only key sees only the logs of its namespaces'

# --- branches

ok 'a key with --branch-from creates a preview' key brancher branch shop pr-2 --host shop.test=pr-2.test --yes
is "$(key brancher exec pr-2/web -- sh -c 'cat /data/file; echo $PASSWORD' | xargs)" 'records sesame' \
	"the preview discloses the source's data and secrets"
ok 'the key deploys to the preview' key brancher deploy -f "$work/next.yaml" --namespace pr-2
ok 'the preview serves the new version' answers pr-2.test / two
must key brancher exec pr-2/web -- sh -c 'echo preview >/data/file'
run key brancher promote pr-2 shop
like "$code $err" 'has no scope for namespace shop' 'the key cannot promote the preview'
run key brancher branch shop staging --yes
like "$code $err" 'has no scope for namespace staging' 'it cannot give a branch another name'
ok 'it removes the preview' key brancher ns rm pr-2 --volumes --yes
is "$(source_state)" "$before" 'the source is as it was'

# --- a reader's plan

digest=$(key reader plan -f "$work/next.yaml" | sed -n 's/^digest //p')
ok "another operator deploys the plan that a reader has made" ctl deploy -f "$work/next.yaml" --approved "$digest"
mkdir "$work/project"
cat >"$work/project/compose.yaml" <<END
name: project
services: {web: {image: "$image:v1", environment: {PASSWORD: "\${PASSWORD}"}, stop_grace_period: 1s}}
END
must env PASSWORD=first ployzctl --dir "$cluster_dir" deploy -f "$work/project/compose.yaml"
guess() {
	PASSWORD=$1 key reader plan -f "$work/project/compose.yaml" 2>&1
}
like "$(guess first)" 'may not compare secrets' 'a reader is told that its plan cannot compare secrets'
is "$(guess wrong)" "$(guess first)" 'so it cannot test a guess'

# --- managing the keys

like "$(ctl operator ls | tr -s ' ' | xargs)" 'reader every namespace \(read-only\) .*brancher pr-\*, branches of shop ' \
	'`operator ls` shows the narrow scopes'
while read -r pattern options; do
	# shellcheck disable=SC2086 # a list of options
	run ctl operator add bad --file "$work/bad.conf" $options
	like "$code $err $(ls "$work/bad.conf" 2>/dev/null || echo none)" "^2 .*$pattern.* none$" "\`operator add $options\` is refused"
done <<'END'
cannot.branch --read-only --namespaces a --branch-from shop
needs.a.source --branch-from shop
scope.for.the.cluster --read-only --cluster
scope.for.the.cluster --namespaces pr-* --cluster
gives.root --namespaces pr-* --system
give.root --namespaces a --branch-from system
invalid.namespace --namespaces pr-[12]*
invalid.namespace --namespaces pr-**
invalid.namespace --namespaces a --branch-from Shop
END
must ctl operator rm reader
run key reader logs shop
like "$code $err" 'operator reader does not exist' 'a removed narrow key is refused'

# One in 256 signatures begins with a zero byte.
must ctl operator add often --read-only --file "$work/often.conf"
is "$(for _ in $(seq 1000); do key often lease show shop; done 2>&1 | grep -c '^ployzctl:')" 0 'a key signs in every time'

done_testing
