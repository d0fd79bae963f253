#!/bin/sh
# test: long, 113 s; needs: clients
# Drains machines with real engines: under load, past a held lease, with volumes, and when the machine is dead. Then
# rebalances.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

NAMESPACES='n1 n2 n3 n4 n5'
lab=$ENGINE_TMPDIR/lab
cluster_dir=$lab/$store
image=plt-drain
export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"
lab_start 3
DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image "$image:v1" || bail 'the engine takes no image'

ends_with() { # ends_with CODE NAME
	exits "$1" "$2" || diag "$out
$err"
}
running_on() { # running_on MACHINE: prints the number of containers in its engine.
	engine_has "$1" | wc -l
}
slots_on() { # slots_on MACHINE: prints the number of its committed slots.
	on m1 machine ls | awk -v name="$1" '$1 == name { print $7 }'
}
page() { # page NAMESPACE PATH
	curl -sS --noproxy '*' --max-time 10 -H "Host: $1.test" "http://$(address m1)$2"
}
is_up() { # is_up MACHINE
	on m1 --machine "$1" lease ls && ! problems_of m1 | grep "machine $1 does not answer"
}
is_missed() { # is_missed MACHINE
	problems_of m1 | grep "machine $1 does not answer"
}

# --- 30 slots in 5 namespaces, all on m2

must on m1 machine drain m1
must on m1 machine drain m3
for ns in $NAMESPACES; do
	web_manifest "$ns" 6 "$ns" >"$work/$ns.yaml"
	must on m1 deploy -f "$work/$ns.yaml"
done
must on m1 machine activate m1
must on m1 machine activate m3
is "$(slots_on m2) $(running_on m2)" '30 30' 'm2 runs 30 slots'

load_pids=
for ns in $NAMESPACES; do
	start "$work/load.$ns" load -k 1 -n 1 -r 5 -H "$ns.test" "$(address m1):80" /
	load_pids="$load_pids $started"
done
run on m2 machine drain m2
ends_with 0 'm2 is drained through itself'
# shellcheck disable=SC2086 # a list of pids
kill -TERM $load_pids && wait $load_pids
like "$out" '^machine m2: 30 slots moved off, nothing stays$' 'all slots have moved'
is "$(slots_on m2) $(running_on m2) $(($(running_on m1) + $(running_on m3)))" '0 0 30' 'their containers too'
for ns in $NAMESPACES; do
	like "$(cat "$work/load.$ns")" '^requests ([1-9][0-9]*) good \1 ' "no request to $ns has failed"
done
is "$(printf '%s\n' "$err" | sed -n 's/^n[1-5]: deploy .*/begins/p; s/^n[1-5]: .* s  done.*/ends/p' | head -n 2 | xargs)" \
	'begins begins' 'several namespaces move at once'
run on m1 machine drain m2 --all
ends_with 0 'a second drain has nothing to do, and does not ask'
for ns in n3 n4 n5; do
	must on m1 ns rm "$ns" --yes
done

# --- a dead machine, and its return

must on m1 machine activate m2
lost=$(slots_on m3)
fault kill m3 >"$work/out" 2>&1
within 60 is_missed m3 || bail 'm1 has not noticed the loss of m3'
run on m1 machine drain m3
ends_with 0 'a dead machine is drained'
like "$out" "^machine m3: $lost slots moved off, nothing stays\$" 'its slots are replaced'
like "$out" 'the clean-up of namespace n1 is pending.*ployzctl deploy sweep n1' 'the clean-up is pending'
is "$(($(running_on m1) + $(running_on m2)))" 12 'all slots run again'
like "$(on m1 machine drain m3)" 'the clean-up of namespace n2 is pending' 'a second drain says so too'

fault start m3 >"$work/out" 2>&1
within 90 is_up m3 || bail "m3 has not returned: $(problems_of m1)"
run on m1 deploy sweep
ends_with 0 'the clean-up is finished after its return'
must on m1 machine activate m3
run on m1 rebalance --dry-run
like "$out" '^n1: replace web/[0-5] on m3 \(was on m[12]\)$' 'a dry run shows moves to m3'
is "$(slots_on m3) $(running_on m3)" '0 0' 'nothing has moved there without a command'
run on m1 rebalance
ends_with 0 rebalance
is "$(running_on m1) $(running_on m2) $(running_on m3)" '4 4 4' 'the slots are spread again'
run on m1 rebalance
is "$code $out" '0 rebalance: nothing moved' 'a second one changes nothing'

# --- a held lease, a volume, and a global service with a secret

echo password | on m1 secret set data/key >"$work/out" 2>&1 || bail "cannot store the secret: $(cat "$work/out")"
cat >"$work/data.yaml" <<-END
	namespace: data
	volumes: {files: {}}
	services:
	  db:
	    image: $image:v1
	    command: [/bin/sh, -c, "hostname >>/data/starts; exec /bin/testsvc"]
	    env: {KEY: {secret: key}}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [data.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    mounts: [{volume: files, target: /data}]
	    placement: {machines: [m2, m3]}
	  agent: {image: "$image:v1", replicas: global}
END
must on m1 machine drain m3 --no-move
must on m1 deploy -f "$work/data.yaml"
must on m1 machine activate m3
starts=$(page data /file/data/starts)

: >"$PLOYZ_FAILPOINT/n1.preview"
ctl_start "$work/held" deploy -f "$work/n1.yaml"
within 60 held preview "$work/held" || bail "the deploy is not held: $(cat "$work/held")"
run on m1 machine drain m2
ends_with 0 'a drain that leaves slots exits with 0'
like "$out" '^machine m2: 3 slots moved off, 3 slots and 1 volume stay$' 'the other slots have moved or are removed'
like "$out" "^  n1/web/., n1/web/. stay on m2: .* has held it for deploy $(deploy_id "$work/held") on machine m1" \
	'the holder of the lease is named'
like "$out" '^  data/db/0, volume data/files stay on m2: .*ployzctl machine drain m2 --all' 'and the volume'
run on m1 machine drain m2 --all </dev/null
ends_with 2 '--all needs a confirmation'
is "$(page data /file/data/starts)" "$starts" 'the service has not been restarted'

run on m1 machine drain m2 --all --yes
ends_with 1 'with --all, the held lease makes the drain exit with 1'
like "$out" '^machine m2: 1 slot and 1 volume moved off, 2 slots stay$' 'the volume has moved'
is "$(page data /file/data/starts | head -n 1) $(page data /file/data/starts | wc -l)" "$starts 2" \
	'the service has restarted once, with its data'
rm "$PLOYZ_FAILPOINT/n1.preview"
within 60 ctl_ended "$work/held"
run on m1 machine drain m2 --all --yes
ends_with 0 'after that deploy, the drain finishes'
is "$(running_on m2)" 0 'm2 runs nothing'
run on m1 machine rm m2 --yes
ends_with 0 'and can be removed'
done_testing
