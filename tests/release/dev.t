#!/bin/sh
# test: long, 31 s; needs: clients
# A directory that the release's `ployzctl dev` has created opens in this tree, with its revisions and containers.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/release/views.sh

[ -n "${APART-}" ] || bail 'cannot create namespaces'
engine_start || bail "cannot start an engine: $engine_reason"
engine_image plt-release:1 || bail 'the engine takes no image'
dir=$work/dev

# dev_start PROGRAMS: runs the cluster with the programs in this directory.
dev_start() {
	programs=$1
	start_patience=60 start "$work/dev.log" "$programs/ployzctl" dev --dir "$dir" --engine "$DOCKER_HOST" --name m1 --keep
	dev_pid=$started
	within 90 dev_is_settled
	grep -q '^ready' "$work/dev.log"
}

dev_is_settled() {
	gone "$dev_pid" || grep -q '^ready' "$work/dev.log"
}

ctl() {
	"$programs/ployzctl" --dir "$dir" "$@"
}

serves() { # serves HOST PATH TEXT
	[ "$(curl -sS --fail --max-time 10 -H "Host: $1" "http://127.0.0.1:8080$2")" = "$3" ]
}

containers() {
	engine_containers ployz.namespace | sort | xargs
}

manifest() { # manifest GREETING
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	services:
	  web:
	    image: plt-release:1
	    replicas: 2
	    command: [/bin/testsvc]
	    env: {SAY: $1}
	    files: {/etc/note: text}
	    labels: {team: shop}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	END
}

dev_start "$RELEASE/build/bin" || bail "the release does not start: $(tail -n 20 "$work/dev.log")"
for greeting in first second; do
	manifest $greeting
	ok "the release deploys the $greeting revision" ctl deploy -f "$work/shop.yaml" || bail 'there is nothing to upgrade'
done
cat >"$work/vault.yaml" <<END
namespace: vault
services:
  db: {image: plt-release:1, command: [/bin/testsvc], mounts: [{volume: data, target: /data}], stop_grace: 1s}
volumes: {data: {}}
END
! release_has volumes || ok 'the release deploys a service with a volume' ctl deploy -f "$work/vault.yaml"
! release_has schedules || ok 'the release adds a schedule' ctl schedule add marker --cron '0 0 29 2 *' -- restart shop
# A changed default changes this manifest.
cat >"$work/plain.yaml" <<END
namespace: plain
services:
  web:
    image: plt-release:1
    command: [/bin/testsvc]
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [plain.test]}}]
    ready: {http: {port: http, path: /health}}
    pre_deploy: {command: [/bin/sh, -c, "exit 0"]}
END
ok 'the release deploys a manifest that relies on the defaults' ctl deploy -f "$work/plain.yaml"
# From 0.4.0 on, a release stores some keys of such a project beside the manifest, and leaves them out of its hash.
project() { # project GREETING
	mkdir -p "$work/composed"
	cat >"$work/composed/compose.yaml" <<-END
	services:
	  web:
	    image: plt-release:1
	    command: [/bin/testsvc]
	    environment: {SAY: $1}
	    restart: always
	    stop_grace_period: 1s
	    expose: [8080]
	    healthcheck: {test: [CMD, /bin/testsvc, --exit, "0"], interval: 10s, retries: 7}
	    x-ployz:
	      routes: [{http: {port: 8080, hosts: [composed.test]}}]
	END
}
for greeting in first second; do
	release_has compose || break
	project $greeting
	ok "the release deploys the $greeting revision of a Compose project" ctl deploy -f "$work/composed/compose.yaml"
done
view_deploy=$(ctl --json deploy ls | field deploy | tail -n 1) view_machine=m1 view_stores=1 view_files=$work
# A release without backups refuses both commands, and has no verb that reads their files.
if key=$(ctl backup key "$work/backup.key" 2>/dev/null); then
	ok 'the release makes a backup' ctl backup "$work/backup" --to "$key"
fi
views_record before ctl
before=$(containers)
end_pid "$dev_pid" 60

if ! dev_start "$BUILD/bin"; then
	fail 'the directory opens' "$(tail -n 30 "$work/dev.log")"
	done_testing
fi
pass 'the directory opens'
ok 'the last revision is served' within 30 serves shop.test /env/SAY second
is "$(containers)" "$before" 'the containers are adopted'
views_record after ctl
! release_is_last || views_compare fields before after 'the JSON fields'
views_keep_values before after 'the stored values'
ok 'the defaults of the manifest are the same' ctl plan -f "$work/plain.yaml"
ok 'an unchanged manifest is deployed' ctl deploy -f "$work/shop.yaml"
is "$(containers)" "$before" 'an unchanged manifest replaces no instance'
end_pid "$dev_pid" 60
PATH=$BUILD/nats:$PATH
dev_start "$BUILD/bin" || bail "the directory does not open with the newer nats-server: $(tail -n 20 "$work/dev.log")"
is "$(cat "$dir/state/store/nats-series")" 2.15 'the single store opens with the newer nats-server'
release_has ship || ok 'it has saved its files first' [ -d "$dir/state/store/saved-2.10" ]
ok 'a rollback to a revision of the release works' ctl rollback shop --to 1 --yes
ok 'that revision is served' within 30 serves shop.test /env/SAY first
if release_has compose; then
	ok "the release's Compose project is restarted" ctl restart composed
	ok 'it is rolled back' ctl rollback composed --to 1 --yes
	ok 'its first revision is served' within 30 serves composed.test /env/SAY first
fi
done_testing
