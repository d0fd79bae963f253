#!/bin/sh
# test: long, 150 s; needs: clients offsite feeds-image
# PostgreSQL keeps its data in its image's VOLUME, below its mount. It is neither moved nor reported as saved without that
# data, and the printed steps make the data a volume. The same holds for a host path.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
# The image is built before `apart`, because Debian's mirror is not reachable afterwards.
image_tar=$(examples/feeds/image --tar) || bail 'cannot build the image'
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

DATA=/var/lib/postgresql/data

# As in the official image of PostgreSQL 17, the data directory is the VOLUME.
image_make() {
	mkdir -p "$work/top$DATA" && cp "$image_tar" "$ENGINE_TMPDIR/pg.tar" &&
		tar -C "$work/top" --owner 999 --group 999 --mode 700 -rf "$ENGINE_TMPDIR/pg.tar" ".$DATA" || return
	DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_api POST \
		"/images/create?fromSrc=-&repo=pg:17&changes=VOLUME%20$DATA&changes=ENV%20PATH=/usr/bin" \
		-H 'Content-Type: application/x-tar' --data-binary "@$ENGINE_TMPDIR/pg.tar" && ctl image push pg:17 --to m2
}

deploy_db() { # deploy_db [VOLUME]: that volume is mounted at $DATA.
	cat >"$work/compose.yaml" <<-END
	name: shop
	services:
	  db:
	    image: pg:17
	    user: postgres
	    command: [sh, -c, '[ -e $DATA/PG_VERSION ] || initdb --no-sync --locale=C.UTF-8; exec postgres -c jit=off']
	    environment: {PGDATA: $DATA}
	    stop_signal: SIGINT
	    healthcheck: {test: [CMD, pg_isready], interval: 1s, start_period: 5m}
	    volumes: ['data:/var/lib/postgresql'${1:+, '$1:$DATA'}]
	volumes: {data: {}${1:+, $1: {\}}}
	END
	succeeds deploy -f "$work/compose.yaml"
}

deploy_web() { # deploy_web MOUNT [KEYS [VOLUME]]
	cat >"$work/blog.yaml" <<-END
	namespace: blog
	volumes: {${3:+$3: {\}}}
	services:
	  web: {image: $image, pull: never, command: [/bin/testsvc], stop_grace: 1s, mounts: [{$1, target: /data}]${2:+, $2}}
	END
	succeeds deploy -f "$work/blog.yaml"
}

sql() {
	ctl exec shop/db -- psql --no-psqlrc --quiet --tuples-only --no-align --command "$1" </dev/null 2>&1
}

has_order() { # has_order MACHINE
	[ "$(sql 'SELECT id FROM orders')" = 1001 ] || wrong "the database lacks its row: $(sql 'SELECT id FROM orders')"
	ctl ps shop | grep -q " $1 " || wrong "the database is not on $1: $(ctl ps shop)"
}

ends_with() { # ends_with CODE REGEX ARGUMENT…
	wanted=$1 pattern=$2
	shift 2
	ctl "$@" >"$work/out" 2>&1 </dev/null
	code=$?
	[ "$code" -eq "$wanted" ] || wrong "$* ends with $code instead of $wanted: $(cat "$work/out")"
	said "$pattern"
}

# Runs the first steps in the output that make data a volume, and sets $volume to its name.
follow_steps() {
	tr -s '\n ' ' ' <"$work/out" | grep -o 'a volume, run [^;]*' | head -n 1 >"$work/advice"
	grep -o '`ployzctl [^`]*' "$work/advice" | cut -d ' ' -f 2- >"$work/steps"
	while read -r step; do
		# shellcheck disable=SC2086 # the words of the printed command
		succeeds $step
	done <"$work/steps"
	volume=$(sed -n 's/.*then mount volume \([^ ]*\) .*/\1/p' "$work/advice")
}

machines_start 2
image_make >"$work/out" 2>&1 || bail "cannot make the image: $(cat "$work/out")"
succeeds machine drain m2
deploy_db
succeeds machine activate m2
sql 'CREATE TABLE orders (id int); INSERT INTO orders VALUES (1001)' >"$work/out" || bail "$problems $(cat "$work/out")"

lacking="the image's VOLUME $DATA of service shop/db"
succeeds offsite set "$ENGINE_TMPDIR/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *' --keep last=1 --images own
said "$lacking; to make it a volume.*backup_exclude: \[$DATA\]"
ends_with 0 "$lacking: .*to make it a volume.*backup_exclude" protect --dry-run
ends_with 6 "it lacks $lacking" offsite backup
ends_with 1 "its backup lacks $lacking" offsite verify
ends_with 0 "no copy $lacking" risk --all
ends_with 0 "$lacking is not in the backup" offsite restore shop --dry-run
reports offsite-lacks-data || wrong "doctor is silent: $(cat "$work/out")"
case_result 'every report says that the backup lacks the VOLUME' "$work/out"

is_refused 6 "VOLUME $DATA, which does not move with it; to make it a volume" migrate shop/db --to m2 --yes
ends_with 1 "VOLUME $DATA, which does not move with it.*mount a tmpfs" machine drain m1 --all --yes
cp "$work/out" "$work/drained"
deploy_db
has_order m1
case_result 'neither migrate, a drain nor the next deploy moves the database' "$work/drained"

cp "$work/drained" "$work/out"
follow_steps
deploy_db "$volume"
has_order m1
succeeds machine drain m1 --yes
succeeds migrate shop/db --to m2 --yes
has_order m2
case_result "after the drain's steps, it moves with its data" "$work/out"

ends_with 0 'removed 1 backup' offsite backup
succeeds ns rm shop --volumes --yes
succeeds offsite restore shop --yes
has_order m2
case_result 'and a backup brings it back' "$work/out"

uploads=$ENGINE_TMPDIR/uploads
mkdir "$uploads" && echo picture >"$uploads/file"
succeeds ns policy blog "host_paths=$uploads"
deploy_web "bind: $uploads"
succeeds machine activate m1
is_refused 6 "would leave the data of the host path $uploads" migrate blog/web --to m1
deploy_web "bind: $uploads" 'backup_exclude: [/data]'
succeeds offsite backup blog
! reports offsite-lacks-data || wrong 'doctor reports a declined path'
deploy_web "bind: $uploads"
ends_with 6 "it lacks host path $uploads of service blog/web" offsite backup blog
follow_steps
deploy_web "volume: $volume" '' "$volume"
[ "$(ctl exec blog/web -- cat /data/file </dev/null)" = picture ] || wrong 'the volume lacks the file'
! reports offsite-lacks-data || wrong 'doctor still reports the path'
case_result 'a host path is declined, or becomes a volume by the printed steps' "$work/out"
done_testing
