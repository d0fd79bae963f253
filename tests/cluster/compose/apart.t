#!/bin/sh
# test: long, 60 s; needs: compose
# Tests that later commands keep a branch apart from the host paths and secrets of its source, and that a global service
# does not give a database an empty volume.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/cluster/volumes/verbs.sh

result() {
	case_result "$1" "$work/out"
}

lab=$ENGINE_TMPDIR/lab
cluster_dir=$lab/m1
lab_start 2
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
gateway=$(address m1):80 DOCKER_HOST=unix://$lab/m1/run/docker.sock
engine_image app:1 || bail 'the engine takes no image'

# --- host paths

uploads=$ENGINE_TMPDIR/uploads
mkdir "$uploads" "$uploads/a" "$uploads/b"
for ns in shop staging; do
	succeeds ns policy "$ns" "host_paths=$uploads"
done

manifest() { # manifest DIRECTORY READONLY
	cat >"$work/app.yaml" <<-END
	namespace: shop
	services:
	  web:
	    image: app:1
	    env: {KEY: {secret: key}, OTHER: {secret: other}}
	    placement: {machines: [m1]}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	    mounts: [{bind: $uploads/$1, target: /data, readonly: $2}]
	END
}

set_secret() { # set_secret NAME VALUE
	printf %s "$2" | ctl secret set "$1" >"$work/out" 2>&1 || wrong "cannot store secret $1"
}

branch() {
	succeeds branch shop staging --host shop.test=staging.test --yes "$@"
}

set_secret shop/key production
set_secret shop/other common
manifest a true
succeeds deploy -f "$work/app.yaml"
branch --allow-outside
manifest a false
succeeds deploy -f "$work/app.yaml"
append shop.test production
is_refused 6 "write to the host path $uploads/a: namespace shop" deploy -f "$work/app.yaml" --namespace staging
printf 'services: {web: {image: "app:1", volumes: ["%s:/data"]}}\n' "$uploads/a" >"$work/compose.yaml"
is_refused 6 "write to the host path $uploads/a: namespace shop" deploy -f "$work/compose.yaml" --namespace staging
has_lines shop.test production
result 'a manifest or a Compose file does not let a branch write to a host path of its source'

manifest b false
succeeds deploy -f "$work/app.yaml" --namespace staging
append staging.test branch
is_refused 6 "the host path $uploads/b: branch staging writes to it" deploy -f "$work/app.yaml"
succeeds promote staging shop
succeeds scale staging/web=2
has_lines shop.test production && has_lines staging.test branch
result 'a branch may have its own path, which the source then does not get'

succeeds rollback staging --to 1
succeeds deploy -f "$work/app.yaml" --accept-hidden-data
is_refused 6 "write to the host path $uploads/b: namespace shop" rollback staging --to 2
succeeds ns rm staging --yes
is_refused 6 "write to the host path $uploads/b: namespace shop" rollback staging --to 2
result 'a rollback does not return to a path that the source has now, also after a removal'

# --- secrets

manifest a true
succeeds deploy -f "$work/app.yaml" --accept-hidden-data
succeeds ns rm staging --volumes --yes
branch
shows staging.test /env/KEY production
result 'a branch whose secrets were copies gets them again'

set_secret staging/key harmless
succeeds ns rm staging --volumes --yes
is_refused 6 'removed secret staging/key had its own value' branch shop staging --yes
! grep -q staging/other "$work/out" || wrong 'a copied secret is named'
set_secret staging/key harmless
branch
shows staging.test /env/KEY harmless && shows staging.test /env/OTHER common
result "a branch does not get the source's secret where its predecessor had its own"

succeeds ns rm staging --volumes --yes
is_refused 6 'removed secret staging/key had its own value' branch shop staging --yes
branch --copy-secrets
shows staging.test /env/KEY production
result 'it does on request'

# --- a global service that reads the volume of a database

project() { # project NAME PLACEMENT [VOLUME]
	cat >"$work/compose.yaml" <<-END
	name: $1
	services:
	  agent: {image: "app:1", stop_grace_period: 1s, deploy: {mode: global}, volumes: ["data:/logs:ro"]}
	  db:
	    image: app:1
	    stop_grace_period: 1s
	    volumes: ["data:/data"]
	    x-ployz: {placement: $2, routes: [{http: {port: 8080, hosts: [$1.test]}}]}
	volumes: {data: {${3-}}}
	END
}

deploy_project() {
	project "$@"
	succeeds deploy -f "$work/compose.yaml"
}

db_machine() {
	ctl ps "$1" 2>/dev/null | awk '$2 == "db" { print $4 }' | xargs
}

m2_is_missed() {
	ctl volume ls 2>&1 | grep -q 'copies on machine m2'
}

# read_journal HOST: stores the instance's answer in $work/journal, and fails if no instance answers. After a boot, an instance
# may answer once and then be out of service until agentd has checked it, so one request both waits and reads.
read_journal() {
	case $(curl -s -o "$work/journal" -w '%{http_code}' --max-time 15 -H "Host: $1" "http://$gateway/file/data/journal") in
	000 | 502 | 503 | 504) return 1 ;;
	esac
}

deploy_project new '{machines: [m2]}'
said 'global service agent runs only on the machine of volume data'
append new.test kept
deploy_project new '{}'
# The release 250c49b4 chose this mode by itself.
deploy_project old '{machines: [m2]}' 'x-ployz: {mode: shared}'
append old.test kept
deploy_project old '{}' 'x-ployz: {mode: shared}'
fault kill m2 >"$work/out" 2>&1 && within 60 m2_is_missed || wrong 'm2 does not lose power'
for ns in new old; do
	project "$ns" '{}'
	ctl deploy -f "$work/compose.yaml" >"$work/out" 2>&1 </dev/null
	[ "$(db_machine "$ns")" != m1 ] || wrong "the database of $ns starts on m1: $(cat "$work/out")"
done
fault start m2 >"$work/out" 2>&1 || wrong 'm2 does not boot'
for ns in new old; do
	within 90 read_journal "$ns.test" || wrong "$ns does not return"
	[ "$(xargs <"$work/journal")" = kept ] || wrong "the journal of $ns has: $(cat "$work/journal")"
done
result 'the database waits for its machine'

within 60 all_answer || wrong 'the machines do not answer'
project new '{}'
sed -i '/^  db:/,/x-ployz/d' "$work/compose.yaml"
succeeds deploy -f "$work/compose.yaml"
said 'global service agent runs only on machine m2'
deploy_project new '{}'
! grep -q 'already has its own' "$work/out" || wrong 'the volume has become one for each machine'
has_lines new.test kept
result 'the volume stays one while the project omits its database'

deploy_project old '{}'
said 'each machine already has its own volume data'
deploy_project old '{}' 'x-ployz: {mode: colocated}'
deploy_project old '{}'
has_lines old.test kept
[ "$(ctl ps old | grep -c ' agent ')" -eq 1 ] || wrong "the agent runs on several machines: $(ctl ps old)"
result 'a volume that each machine already has becomes the one with the data'
done_testing
