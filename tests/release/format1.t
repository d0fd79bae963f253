#!/bin/sh
# test: long, 36 s; needs: clients
# `ployzctl dev` migrates a directory of format 1 with its revisions, routes and volumes. A kill at any step loses
# nothing, and a directory that cannot be migrated stays as it was.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh

[ -n "${APART-}" ] || bail 'cannot create namespaces'
engine_start || bail "cannot start an engine: $engine_reason"
engine_image plt-release:1 || bail 'the engine takes no image'
dir=$work/dev
state=$dir/state

dev_launch() { # dev_launch PROGRAMS [OPTION…]
	programs=$1
	shift
	: >"$work/dev.log"
	start_patience=60 start "$work/dev.log" "$programs/ployzctl" dev --dir "$dir" --engine "$DOCKER_HOST" --name m1 "$@"
	dev_pid=$started
}

dev_start() {
	dev_launch "$@"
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
	for ns in shop api vault attic; do engine_containers ployz.namespace=$ns; done | xargs
}

sums() { # sums DIRECTORY
	(cd "$1" && find . -type f -exec sha256sum {} + | sort -k 2)
}

# deploy_site NS GREETING ROUTE [VOLUME]: a service with this route, and one that has no port.
deploy_site() {
	cat >"$work/$1.yaml" <<-END
	namespace: $1
	services:
	  web:
	    image: plt-release:1
	    command: [/bin/testsvc]
	    env: {SAY: $2}
	    files: {/etc/note: $2}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, $3}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	    mounts: [${4:+{volume: $4, target: /data\}}]
	  worker:
	    image: plt-release:1
	    command: [/bin/testsvc]
	    stop_grace: 1s
	volumes: {${4:+$4: {\}}}
	END
	ctl deploy --yes -f "$work/$1.yaml"
}

fill() { # fill NS: writes $rows to the namespace's volume.
	tar -C "$work" -cf "$work/rows.tar" rows &&
		engine_api PUT "/containers/$(engine_containers "ployz.namespace=$1" ployz.service=web)/archive?path=/data" \
			--data-binary "@$work/rows.tar" -H 'Content-Type: application/x-tar'
}

rows=$(od -An -N512 -tx1 /dev/urandom | tr -d ' \n')
printf %s "$rows" >"$work/rows"

dev_start "$RELEASE/build/bin" --keep || bail "the release does not start: $(tail -n 20 "$work/dev.log")"
ok_or_bail 'the release deploys a path of a host' deploy_site api api 'hosts: [shop.test], path: /api, strip: true'
ok_or_bail 'the release deploys that host in another namespace' deploy_site shop first 'hosts: [shop.test]'
ok_or_bail 'the release deploys a second revision' deploy_site shop second 'hosts: [shop.test]'
for ns in vault attic api-v2; do
	ok_or_bail "the release deploys $ns with a volume" deploy_site $ns first "hosts: [$ns.test]" data
	ok_or_bail "the volume of $ns gets data" fill $ns
done
ok_or_bail 'the release removes attic, but not its volume' ctl ns rm attic --yes
history=$(ctl --json ns history shop)
before=$(containers)
end_pid "$dev_pid" 60
stored=$(sums "$state/store")

# --- directories that cannot be migrated

refused() { # refused WHAT REASON
	damaged=$(sums "$state")
	dev_start "$BUILD/bin" --keep
	end_pid "$dev_pid" 60
	like "$(cat "$work/dev.log")" "cannot migrate directory $dir from format 1: .*$2" "$1 is refused"
	[ ! -e "$state/store.format-1" ] || bail 'the damaged store was migrated'
	is "$(sums "$state")" "$damaged" "$1: the state is unchanged"
	cp -a "$work/store/." "$state/store"
}

cp -a "$state/store" "$work/store"
log=$state/store/jetstream/PLOYZ/streams/PLOYZ_INTENT
echo damaged >"$log/meta.inf"
refused 'a log without its configuration' 'stream not found'
truncate -s -3000 "$log/msgs/1.blk"
refused 'a log without its end' 'but its mirror has entry'
perl -0777 -pi -e 's/"SAY":"first"/"SAY":"fixst"/' "$log/msgs/1.blk"
refused 'a log with a changed byte' 'PLOYZ_INTENT'

# --- kills

# killed_when COMMAND…: kills `dev` as soon as the command succeeds, and fails if the migration had ended by then.
killed_when() {
	dev_launch "$BUILD/bin" --keep
	until "$@" || dev_is_settled; do :; done
	kill -KILL "$dev_pid"
	wait "$dev_pid" 2>/dev/null
	[ -d "$state/store.new" ] && [ ! -e "$state/store.format-1" ]
}

ok 'dev is killed while it makes its copies' killed_when test -d "$state/store.new"
ok 'dev is killed while it writes the new streams' killed_when test -d "$state/store.new/jetstream/PLOYZ/streams/PLOYZ_FACTS"
is "$(sums "$state/store")" "$stored" 'the old store is unchanged'
is "$(containers)" "$before" 'the containers still exist'

# --- the migration

dev_start "$BUILD/bin" --keep || bail "the directory does not open: $(tail -n 30 "$work/dev.log")"
like "$(cat "$work/dev.log")" '^dev +store migrated from format 1 \(namespaces: 5, revisions: 7\)' 'the migration is reported'
is "$(sums "$state/store.format-1")" "$stored" 'the old store is kept'
ok 'the last revision is served' within 30 serves shop.test /file/etc/note second
ok 'so is the path that another namespace has on that host' within 30 serves shop.test /api/env/SAY api
ok 'the volume has its data' within 30 serves vault.test /file/data/rows "$rows"
ok 'there are no problems' within 30 ctl doctor
printf '%s\n' "$history" >"$work/history.old"
ctl --json ns history shop | perl -pe 's/"hash":"\w+"/"hash":""/g' >"$work/history.new"
perl -pi -e 's/"hash":"\w+"/"hash":""/g' "$work/history.old"
is "$(tests/release/compare.pl values "$work/history.old" "$work/history.new" 2>&1)" '' 'the history is whole, apart from the hashes'
for ns in shop api vault; do
	ok "the unchanged manifest of $ns is deployed" ctl deploy --yes -f "$work/$ns.yaml"
done
is "$(containers)" "$before" 'no instance was replaced'
ok 'a rollback works' ctl rollback shop --to 1 --yes
ok 'the old revision is served' within 30 serves shop.test /file/etc/note first
echo 'grants: {shop.test: [api]}' >>"$work/shop.yaml"
ok 'a new revision grants the shared host' ctl deploy --yes -f "$work/shop.yaml"
ok 'the path of the other namespace is served' within 30 serves shop.test /api/env/SAY api
ok 'the service with the volume is replaced' deploy_site vault second 'hosts: [vault.test]' data
ok 'the new instance has the data' within 30 serves vault.test /file/data/rows "$rows"
ok 'the removed namespace is rolled back' ctl rollback attic --to 1 --yes
ok 'its volume has its data' within 30 serves attic.test /file/data/rows "$rows"
ok 'api gets a volume whose name in format 1 was that of another' deploy_site api api 'hosts: [api.test]' v2-data
ok 'that volume is a new one' engine_api GET /volumes/ployz.api.v2-data
ok 'the other one has its data' within 30 serves api-v2.test /file/data/rows "$rows"
end_pid "$dev_pid" 60

# The moment between the two renames is too short for a kill, so the test undoes the second one.
mv "$state/store" "$state/store.new"
dev_start "$BUILD/bin" || bail "the directory does not open: $(tail -n 30 "$work/dev.log")"
like "$(cat "$work/dev.log")" 'store migrated from format 1;' 'dev completes a migration that lacks its last rename'
ok 'the later revisions are there' within 30 serves vault.test /env/SAY second
end_pid "$dev_pid" 60

dev_start "$BUILD/bin" || bail "dev does not start without containers: $(tail -n 30 "$work/dev.log")"
unlike "$(cat "$work/dev.log")" 'migrated' 'it does not migrate again'
ok 'the service with the volume is deployed again' deploy_site vault second 'hosts: [vault.test]' data
ok 'the volume still has its data' within 30 serves vault.test /file/data/rows "$rows"
done_testing
