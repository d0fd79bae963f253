# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the libraries and the cases share these variables
# The three machines of the incidents, and the application that they break: in each namespace, the service `web` has
# the route NAMESPACE.test, and passes requests to `db`, which keeps records in the volume `data`.
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/lab.sh

unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY

RECORDS=5
# This namespace runs throughout, and no repair may change it.
BYSTANDER=accounts

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
lab_store=             # the store runs on all three machines
cluster_dir=$lab/m1
small_disk=$lab/m2/engine

# --- the cluster

# image_make VERSION [PAGE]: imports app:VERSION on m1.
image_make() (
	mkdir -p "$work/app-$1/bin" "$work/app-$1/etc" "$work/app-$1/www"
	cp "$(command -v busybox)" "$BUILD/tool/testsvc" tests/soak/incidents/app "$work/app-$1/bin"
	cd "$work/app-$1" || exit
	ln -sf busybox bin/sh
	ln -sf busybox bin/cat
	echo "$1" >etc/version
	[ -z "${2-}" ] || { echo "$2" >"www/$2" && mkdir -p orders; }
	tar -c . | DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_api POST \
		"/images/create?fromSrc=-&repo=app&tag=$1&changes=CMD%20%5B%22/bin/app%22%5D" \
		-H 'Content-Type: application/x-tar' --data-binary @-
)

cluster_begin() {
	mkdir -p "$small_disk"
	rm -f /run/disk
	must mkfs.ext4 -q -m 0 -b 4096 /run/disk 512M
	must mount -o loop,noinit_itable /run/disk "$small_disk"
	lab_start 3 --engine "$PWD/tests/soak/incidents/engine"
	gateway=$(address m1):80
	must image_make 1.0 checkout
	must image_make 1.1 checkout
	must image_make 2.0
	must within 60 ctl status
	manifest "$BYSTANDER" m1 m1 >"$work/bystander.yaml"
	deploy "$work/bystander.yaml" --why 'first release'
	records_write "$BYSTANDER"
	webhook_begin
}

cluster_replace() {
	end_pid "$lab_pid" 100
	must umount -l "$small_disk"
	must rm -rf --one-file-system "$lab"
	cluster_begin
}

# power_off MACHINE: returns when m1 has noticed it, and the store works without it.
power_off() {
	must fault kill "$1"
	must within 60 is_unreachable "$1"
	must within 60 ctl lease ls
}

is_unreachable() {
	ctl --json doctor | jq -se 'any(.kind == "machine-unreachable" and (.what | contains(", but ") | not))'
}

power_on() {
	fault start "$1" && within 90 all_answer
}

# --- the application

# manifest NAMESPACE WEB-MACHINES DB-MACHINES: prints a manifest. Further keys of `db` can be appended.
manifest() {
	cat <<-END
	namespace: $1
	volumes:
	  data: {}
	services:
	  web:
	    image: app:1.0
	    replicas: 1
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [$1.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 500ms}
	    stop_grace: 1s
	    placement: {machines: [$2]}
	  db:
	    image: app:1.0
	    ports: {http: {port: 8080}}
	    mounts: [{volume: data, target: /data}]
	    stop_grace: 1s
	    placement: {machines: [$3]}
	END
}

records() { # records NAMESPACE: prints those that are written before an incident.
	seq -f "$1-%g" "$RECORDS"
}

stores() { # stores NAMESPACE RECORD
	answers "$1.test" "/fetch/db:8080/append/$2/data/journal" stored
}

records_write() {
	for record in $(records "$1"); do
		must within 30 stores "$1" "$record"
	done
}

journal() {
	get "$1.test" /fetch/db:8080/file/data/journal
}

# records_missing NAMESPACE: prints the records that the application lacks. While it does not answer, a record counts
# as kept if a volume on any machine has it.
records_missing() {
	journal "$1" >"$work/journal" || grep -hs . "$lab"/m?/engine/volumes/*/_data/journal >"$work/journal"
	records "$1" | grep -vxFf "$work/journal"
}

# works NAMESPACE: whether every replica is ready, and the application returns its records and takes a new one.
works() {
	ctl --json ns show "$1" | jq -e '.readiness | length > 0 and all(.ready == .wanted)' &&
		journal "$1" && ! records_missing "$1" && stores "$1" later
}

# has_replicas NAMESPACE COUNT: whether that many replicas of `web` are ready.
has_replicas() {
	ctl --json ns show "$1" | jq -e --argjson n "$2" 'any(.readiness[]; .service == "web" and .ready >= $n)'
}

bystander_is_unchanged() {
	[ "$(ctl --json ns history "$BYSTANDER" | wc -l)" -eq 1 ] && works "$BYSTANDER"
}
