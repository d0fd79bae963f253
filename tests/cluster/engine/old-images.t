#!/bin/sh
# test: long, 100 s; needs: clients
# Old images go when they exceed their budget or their room is needed, and only a rollback takes the reserve of a disk.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/hosts/platforms/registry.sh

disk=$lab/m1/engine
workstation=unix://$ENGINE_TMPDIR/workstation/run/docker.sock

api() { # api MACHINE METHOD PATH
	DOCKER_HOST=unix://$lab/$1/run/docker.sock engine_api "$2" "$3"
}

build() { # build MACHINE IMAGE
	DOCKER_HOST=unix://$lab/$1/run/docker.sock engine_image "$2" "$2" || bail "$1 takes no image"
}

has_tags() { # has_tags MACHINE REGEX TAGS: these are all of its tags that match.
	tags=$(api "$1" GET /images/json | jq -r '.[].RepoTags[]?' | grep -E "$2" | sed 's,.*/,,' | sort | xargs)
	echo "$1 has: $tags"
	[ "$tags" = "$3" ]
}

gets_tags() {
	within 60 has_tags "$@" || wrong "$1 has '$tags' instead of '$3'"
}

agentd_pid() {
	cat "$lab/$1/run/agentd.pid"
}

has_new_agentd() { # has_new_agentd MACHINE PID
	[ "$(agentd_pid "$1")" != "$2" ] && on "$1" status
}

set_budget() { # set_budget MACHINE AMOUNT
	sed -i '/^image-budget/d; 1a image-budget = '"$2" "$lab/$1/etc/ployz.conf"
	old_pid=$(agentd_pid "$1")
	must inside "$1" kill "$old_pid"
	must within 60 has_new_agentd "$1" "$old_pid"
}

web() { # web IMAGE: prints a service.
	echo "  web: {image: '$1', command: [/bin/testsvc], ready: {running: 100ms}, stop_grace: 0s, placement: {machines: [m1]}}"
}

release() { # release NUMBER
	build m1 "localhost/app:$1"
	{ journal_manifest shop m1 && web "localhost/app:$1"; } >"$work/shop.yaml"
	succeeds deploy -f "$work/shop.yaml"
}

publish() { # publish TAG MIB
	truncate -s "$2M" "$work/$1"
	tar -C "$work" --remove-files -cf "$work/payload.tar" "$1"
	registry_base=$work/payload.tar registry_publish site "$1" "$1" "$(dpkg --print-architecture)"
	rm "$work/payload.tar"
}

pulls() { # pulls CODE TAG [NAMESPACE]: deploys that image of the registry.
	{ printf 'namespace: %s\nservices:\n' "${3:-site}" && web "$registry/site:$2"; } >"$work/site.yaml"
	exits_with "$1" deploy -f "$work/site.yaml"
}

free_mib() {
	df -m --output=avail "$disk" | tail -n 1 | tr -d ' '
}

record_free() {
	while free_mib; do
		sleep 0.05
	done
}

has_free() { # has_free MIB
	[ "$(free_mib)" -ge "$1" ]
}

# A restart of agentd forgets which images have run, and it would then keep them for an hour.
export PLOYZ_IMAGE_WAIT=1s LAB_ENGINE=docker INSECURE=10.199.0.0/16
pool_make ext4 "$disk" 1G
# It is a quarter of so small a disk, without the blocks that only root may use.
reserve=$(df -m --output=used,avail "$disk" | awk 'END { print int(($1 + $2) / 4) }')
mkdir -p "$ENGINE_TMPDIR/workstation/run"
start "$work/workstation.log" unshare --mount --net sh -ec 'mount -t tmpfs tmpfs /run; exec "$@"' sh \
	tests/cluster/volumes/engine "${workstation#unix://}"
machines_start 2 --engine "$PWD/tests/cluster/volumes/engine"
gateway=$(address m1):80
registry_start "$(address m1 | sed 's/[0-9]*$/254/'):5000"

# --- the budget, which has room for one image

build m1 own:1
budget=$(api m1 GET /images/own:1/json | jq '.Size * 1.5 / 1024 | floor')K
set_budget m1 "$budget"
set_budget m2 "$budget"

mkdir "$work/preview"
printf 'FROM base:1\nCOPY Dockerfile /\n' >"$work/preview/Dockerfile"
echo 'services: {web: {build: ., command: [/bin/testsvc], stop_grace_period: 0s}}' >"$work/preview/compose.yaml"
within 90 engine_answers "$workstation" && DOCKER_HOST=$workstation engine_image base:1 base || bail 'the workstation takes no image'
succeeds operator add ci --namespaces preview --file "$work/ci.conf"
DOCKER_HOST=$workstation ployzctl --context "$work/ci.conf" deploy -f "$work/preview/compose.yaml" >"$work/out" 2>&1 </dev/null ||
	wrong "the deploy ends with $?"
said 'sent .* to machine'
for member in $members; do
	! has_tags "$member" preview '' >/dev/null || wrong "$member lacks the build"
done
succeeds ns rm preview --volumes --yes

release 1
must api m1 POST '/images/localhost/app:1/tag?repo=mine&tag=1'
release 2
succeeds volume snapshot shop/data
for version in 3 4 5 6 7 8; do
	release $version
done
gets_tags m1 '(app|mine|own):' 'app:1 app:2 app:5 app:6 app:7 app:8 mine:1 own:1'
case_result "the budget deletes the oldest images, but not those of a user, a snapshot or the last three revisions"
gets_tags m2 app: 'app:2 app:5 app:6 app:7 app:8'
case_result 'it deletes spare copies'
gets_tags m1 preview ''
gets_tags m2 preview ''
case_result 'it deletes the uploaded build of a removed namespace'
succeeds ns history shop
said 'no machine has the images of revisions 3 to 4, so a rollback to those is not possible'
case_result 'ns history names the revisions without images'

# --- the reserve

publish old 150
publish next 100
publish small 1
publish huge 400
set_budget m1 off
pulls 0 old former
succeeds ns rm former --volumes --yes
disk_leave "$disk" $((reserve + 20))
start "$work/free" record_free
pulls 6 huge
end_pid "$started"
said 'of the disk must stay free'
least=$(sort -n "$work/free" | head -n 1)
diag "the reserve is $reserve MiB, and at least $least MiB were free"
[ "$least" -ge 16 ] || wrong "the pull has left $least MiB"
succeeds exec shop/db -- busybox dd if=/dev/zero of=/data/new bs=1M count=8 conv=fsync
within 30 has_free "$reserve" || wrong "the pull keeps its room: $(free_mib) MiB are free"
case_result 'a pull that is larger than the free space is ended, and the database can write'
gets_tags m1 'app:5|/site:' 'app:5 site:old'
case_result 'image-budget = off deletes no image for it'

set_budget m1 50%
disk_leave "$disk" $((reserve + 20))
gets_tags m1 /site: site:old
pulls 0 next
gets_tags m1 /site: site:next
has_free "$reserve" || wrong "$(free_mib) MiB are free"
case_result 'with a budget, a pull gets the room of old images' "$work/out"

pulls 0 small
must within 30 api m1 DELETE "/images/$(api m1 GET "/images/$registry/site:next/json" | jq -r .Id)?force=1"
disk_leave "$disk" $((reserve + 20))
pulls 6 next
said 'of the disk must stay free'
succeeds rollback site --yes
succeeds exec site/web -- cat /www/version
said '^next '
! has_free "$reserve" || wrong "$(free_mib) MiB are free"
case_result 'a rollback may take the reserve, which a deploy of the same image may not' "$work/out"
done_testing
