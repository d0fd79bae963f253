#!/bin/sh
# test: long, 54 s
# Tests `restart`, `scale` and `ns manifest`.
. tests/cluster/commands/commands.sh

use podman
cat >"$work/site.yaml" <<'END'
namespace: site
services:
  web:
    image: ployz-hello:1
    replicas: 2
    pull: never
    stop_grace: 1s
    ports: {http: {port: 8080}}
    resources: {cpus: 0.1}
    env: {SAY: first, A: "1.10", B: "null", C: "a: b #c\n é\u001b", D: ""}
    files: {/etc/note: {text: "one\ntwo\n", mode: "0644"}}
    pre_deploy: {command: [echo, migrated]}
  edge:
    image: ployz-hello:1
    replicas: global
    stop_grace: 1s
    ports: {http: {port: 8080}}
    publish: [{port: http, host_port: 8099}]
END
sed 's/first/second/' "$work/site.yaml" >"$work/second.yaml"

# replaces NAME SERVICES ARGUMENT…: checks that the command starts instances of exactly these services.
replaces() {
	what=$1 expected=$2
	shift 2
	head_has site >"$work/before"
	run ployzctl "$@"
	is "$code $(head_has site | grep -vxFf "$work/before" | cut -d . -f 2 | xargs)" "0 $expected" "$what" || diag "$err"
}

ok 'a deploy' ployzctl deploy -f "$work/site.yaml"
start "$work/run.log" ployzctl run site/web -- sleep 7003
within 60 sleeps 7003
replaces 'another' 'web web' deploy -f "$work/second.yaml"
like "$err" migrated 'runs pre_deploy'
ok 'and leaves a one-off container alone' sleeps 7003
kill -HUP "$started"

replaces 'a dry run changes nothing' '' restart site --dry-run
replaces 'restart replaces one service' 'web web' restart site/web
unlike "$err" migrated 'without pre_deploy'
replaces 'or all' 'web web edge edge' restart site
ok 'a rollback' ployzctl rollback site
like "$(ployzctl ns manifest site)" 'SAY: first' 'passes over the restarts'
like "$(ployzctl ns manifest site 2)" 'SAY: second' 'ns manifest prints an earlier revision'
for namespace in site shop; do
	ployzctl ns manifest $namespace >"$work/printed.yaml"
	ok "the manifest of $namespace plans no change" ployzctl plan -f "$work/printed.yaml"
done

replaces 'scale adds an instance' web scale site/web=3
unlike "$err" migrated 'without pre_deploy'
replaces 'and removes all' '' scale site/web=0
run ployzctl exec site/web -- true
like "$err" 'no replicas; run .ployzctl scale site/web=1.' 'exec names the next step'
replaces 'which works' web scale site/web=1
history=$(ployzctl ns history site)
like "$history" 'restart .*site/web' 'the history has the restart'
like "$history" 'scale .*site/web=3' 'and the scaling'

while IFS='|' read -r words expected; do
	# shellcheck disable=SC2086 # several words
	run ployzctl $words
	like "$code $(echo "$err" | tail -n 1)" "$expected" "refused: $words"
done <<'END'
scale site/edge=2|^6 .*is global
scale site/web=-1|^2 .*with N from 0 to 1000
scale site/web=1500|^2 .*from 0 to 1000
scale site=2|^2 .*does not name a service
scale site/web=1 site/web=2|^2 .*given twice
scale site/web=1 shop/docker=1|^2 .*a deploy changes one
scale shop/docker=2|^6 .*exclusive
restart site/none|^1 .*no such service
restart site/web/0|^2 .*takes a whole service; write site/web if
ns manifest site 99|^1 .*revision 99
END

fault kill m2 >"$work/out"
run ployzctl restart site/edge
like "$code $err" 'cannot restart namespace site: .*did not answer' 'a restart that cannot be complete is refused'
done_testing
