# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/soak/ageing/ageing.t and its libraries set and use the variables
# The machines, the registry, the application and the clients of tests/soak/ageing/ageing.t.

DISK_SIZE=3G
WEBHOOK=127.0.0.1:9000
SPARE=m3 # never has the database, so that its reboot may fail no write

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
disks=$ENGINE_TMPDIR/disks

# --- machines

# disk_make MACHINE: puts its engine, its store and the state of its daemons on one file system.
disk_make() {
	mkdir -p "$disks/$1"
	must mkfs.ext4 -q -m 0 -b 4096 -J size=16 "$disks/$1.ext4" $DISK_SIZE
	must mount -o loop,noinit_itable "$disks/$1.ext4" "$disks/$1"
	at_end "umount -l '$disks/$1'"
	for part in engine state; do
		mkdir -p "$disks/$1/$part" "$lab/$1/$part"
		must mount --bind "$disks/$1/$part" "$lab/$1/$part"
		at_end "umount -l '$lab/$1/$part'"
	done
}

webhook_start() { # webhook_start MACHINE: any machine may run the checks, so each has a listener.
	start "$work/webhook-$1.log" nsenter -t "$(boot_pid "$1")" -n tests/lib/listener $WEBHOOK "$work/alerts"
	echo "$started" >"$work/webhook-$1.pid"
}

cluster_begin() {
	for member in m1 m2 m3; do
		disk_make $member
	done
	export LAB_ENGINE=docker INSECURE=10.199.0.0/16
	lab_store= # the store runs on all three machines
	lab_start 3 --engine "$PWD/tests/cluster/volumes/engine" --forward none
	within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
	registry_start "$(address m1 | sed 's/[0-9]*$/254/'):5000"
	: >"$work/alerts"
	for member in $members; do
		webhook_start "$member"
	done
}

# `protect` has no option for the times of the backups, and keeps those that are set.
cluster_protect() {
	set -- "$ENGINE_TMPDIR/repository" --recovery-file "$work/recovery"
	must on m1 offsite set "$@" --cron '*/2 * * * *'
	must on m1 protect --yes --webhook "http://$WEBHOOK/ops" --offsite "$@"
}

# Takes the steps of meshd/units/before-shutdown that need no systemd, and turns the machine off and on.
reboot_spare() {
	must inside $SPARE kill -USR1 "$(cat "$lab/$SPARE/run/meshd.pid")"
	timeout 20 ployzctl --dir "$lab/$SPARE" heal --await-schedule >"$work/heal.out" 2>&1
	end_pid "$(cat "$work/webhook-$SPARE.pid")"
	old_boot=$(boot_pid $SPARE)
	must fault kill $SPARE
	must within 60 gone "$old_boot"
	must fault start $SPARE
	must within 60 boot_pid $SPARE
	webhook_start $SPARE
	ok "$SPARE returns from a reboot" within 120 has_returned
}

has_returned() {
	all_answer && on m1 status
}

# --- the application

# publish TAG MIB: adds an image to the registry, which shares no layer with another one.
publish() {
	mkdir -p "$work/payload"
	truncate -s "$2M" "$work/payload/$1"
	tar -C "$work/payload" --remove-files -cf "$work/payload.tar" "$1"
	registry_base=$work/payload.tar registry_publish shop "$1" "$1" "$(dpkg --print-architecture)"
}

# shop_manifest TAG [ARGUMENT]: `web` and the job have that image, and `web` gets the argument. `flood` prints 1 MB a second.
# `web` is global, so that the rebooted machine gets the later images too. The refreshes are 15 times as frequent as usual, so their
# pauses get 15 times the budget.
shop_manifest() {
	cat <<-END
	namespace: shop
	volumes: {data: {pause_budget: 45s}}
	services:
	  db:
	    image: $registry/shop:base
	    command: [testsvc]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [db.test]}}]
	    mounts: [{volume: data, target: /data}]
	    placement: {machines: [$(others $SPARE | sed 's/ /, /')]}
	    stop_grace: 1s
	  web:
	    image: $registry/shop:$1
	    replicas: global
	    command: [testsvc${2:+, $2}]
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [shop.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	  report:
	    image: $registry/shop:$1
	    command: [cat, /www/version]
	    schedule: {every: 15s}
	  flood:
	    image: $registry/shop:base
	    command: [sh, -c, 'while :; do busybox yes $(printf %0999d 0) | busybox head -n 1000; sleep 1; done']
	    placement: {machines: [m2]}
	    stop_grace: 100ms
	END
}

serves() { # serves NAMESPACE TAG
	HOST=$1.test http m1 /file/www/version | grep "^$2 "
}

# Whether Docker has rotated a log.
has_flooded() {
	ls "$disks"/m2/engine/containers/*/*-json.log.1
}

# --- the database's clients

# writer MACHINE: writes through its gateway, without retries, and prints `RECORD ANSWER` for each write.
writer() {
	count=0
	while [ ! -e "$work/stop" ]; do
		count=$((count + 1))
		echo "$1-$count $(HOST=db.test http "$1" "/append/$1-$count/data/journal" 2>&1 | tr -s '\n' ' ')at $(elapsed_s) s"
		sleep 0.5
	done
}

writers_start() {
	writer_pids=
	for member in $(others $SPARE); do
		start "$work/writes.$member" writer "$member"
		writer_pids="$writer_pids $started"
	done
}

writers_stop() {
	: >"$work/stop"
	# shellcheck disable=SC2086 # a list of pids
	wait $writer_pids
	on m1 exec shop/db -- cat /data/journal >"$work/journal" </dev/null
}

# Prints the writes that were not acknowledged, or that the journal lacks.
writes_failed() {
	awk 'FILENAME == ARGV[1] { kept[$1]; next } $2 != "stored" || !($1 in kept)' "$work/journal" "$work"/writes.*
}
