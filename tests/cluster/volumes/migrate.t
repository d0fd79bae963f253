#!/bin/sh
# test: long, 75 s; needs: clients
# Tests `ployzctl migrate` on real engines without a fault: what it refuses, and services that share a volume.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh

# manifest MACHINES: db writes to the volume, reader reads it, and the other services cannot migrate.
manifest() {
	journal_manifest shop "$1" | sed 's/^volumes: {/&cache: {mode: shared}, /'
	cat <<-END
	  reader:
	    image: $image
	    user: "1234:5678"
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [reader.test]}}]
	    env: {PASSWORD: {secret: password}}
	    stop_grace: 1s
	    mounts: [{volume: data, target: /data, readonly: true}]
	    placement: {machines: [$1]}
	  everywhere:
	    image: $image
	    replicas: global
	    ports: {http: {port: 8080}}
	    placement: {machines: [m1]}
	  cached:
	    image: $image
	    ports: {http: {port: 8080}}
	    mounts: [{volume: cache, target: /cache}]
	    placement: {machines: [m1, m2]}
	END
}

deploy_on() { # deploy_on MACHINES
	manifest "$1" >"$work/shop.yaml"
	journal_deploy shop <"$work/shop.yaml"
}

# state: prints what a command that changes nothing must keep.
state() {
	read_head shop
	echo "revision $revision"
	cat "$spaces/shop/running"
	copies shop
}

# changes_nothing NAME CODE REGEX ARGUMENT…: ployzctl exits with CODE, and its output, joined to one line, matches.
changes_nothing() {
	name=$1 expected=$2 pattern=$3
	shift 3
	state >"$work/before"
	ctl "$@" >"$work/out" 2>&1 </dev/null
	code=$?
	[ "$code" -eq "$expected" ] || wrong "exit code $code instead of $expected"
	tr -s '\n ' ' ' <"$work/out" | grep -Eq -e "$pattern" || wrong "the output does not match $pattern"
	state | diff "$work/before" - >"$work/difference" || wrong "something has changed: $(cat "$work/difference")"
	[ -z "${SHOW-}" ] || diag "$(cat "$work/out")"
	case_result "$name" "$work/out"
}

reader_is_current() {
	last=$(tail -n 1 "$spaces/shop/acked")
	curl -sSf --noproxy '*' --max-time 5 -H 'Host: reader.test' "http://$(address m1)/file/data/journal" |
		grep -qxF "$last"
}

disks_make m3
machines_start 3
echo word | ctl secret set shop/password >"$work/out" 2>&1 || bail "cannot store a secret: $(cat "$work/out")"
deploy_on m2
writer_start shop
judge_serves shop 30
ballast shop 8192
case_result 'two services share a volume on m2'

# --- refusals

changes_nothing 'a placement that forbids the target is named' 6 'placement.*(; | next )' migrate shop/db --to m3 --yes
deploy_on 'm2, m3'
changes_nothing 'the machine where it runs' 0 'm2' migrate shop/db --to m2 --yes
changes_nothing 'a dry run shows size, space and pause' 0 'Mi?B.*free.*pause' migrate shop/db --to m3 --dry-run
changes_nothing 'without a terminal, --yes is needed' 2 '--yes' migrate shop/db --to m3
changes_nothing 'a rate that is no size' 2 'fast' migrate shop/db --to m3 --yes --rate fast
changes_nothing 'an unknown machine' 1 'm9.*(; | next )' migrate shop/db --to m9 --yes
changes_nothing 'an unknown service' 6 'nothing.*(; | next )' migrate shop/nothing --to m3 --yes
changes_nothing 'an unknown volume' 1 'nothing.*(; | next )' volume show shop/nothing
changes_nothing 'a global service' 6 'global.*(; | next )' migrate shop/everywhere --to m3 --yes
elsewhere=m1
[ ! -d "$(volumes_dir m1)/ployz.shop.cache" ] || elsewhere=m2
changes_nothing 'a shared volume' 6 'shared.*(; | next )' migrate shop/cached --to "$elsewhere" --yes

disk_fill m3
changes_nothing 'a full target' 6 'm3.*(free|is full).*(; | next )' migrate shop/db --to m3 --yes
disk_free m3

rsync=$(realpath "$(command -v rsync)")
for member in m2 m3; do
	inside "$member" mount --bind /dev/null "$rsync"
	changes_nothing "no rsync on $member" 6 "$member.*rsync.*(; | next )" migrate shop/db --to m3 --yes
	inside "$member" umount "$rsync"
done

power_cut m3
changes_nothing 'a target that is away' 6 'm3.*(; | next )' migrate shop/db --to m3 --yes
fault start m3
within 60 ctl migrate shop/db --to m3 --dry-run || bail 'm3 does not return'

# --- a migration

: >"$PLOYZ_FAILPOINT/shop.copy"
ctl_start "$work/first.out" migrate shop/db --to m3 --yes --rate 1M
within 60 held copy "$work/first.out"
changes_nothing 'a second migration of the namespace' 4 "$(deploy_id "$work/first.out").*(; | next )" \
	migrate shop/reader --to m3 --yes
kill -KILL "$(cat "$work/first.out.pid")"
began=$(centiseconds)
rm "$PLOYZ_FAILPOINT/shop.copy"
ctl deploy attach "$(deploy_id "$work/first.out")" >"$work/out" 2>&1 </dev/null || wrong "attach ends with $?"
[ $(($(centiseconds) - began)) -ge 600 ] || wrong '8 MB have moved in less than 6 s at --rate 1M'
judge_serves shop 30
judge_exit 0 '' "$(live shop)" m3
judge_data shop
within 30 reader_is_current || wrong 'reader does not see the latest write'
case_result 'both services move with their volume, although the client was killed' "$work/out"

changes_nothing 'the next deploy leaves them there' 0 'nothing' deploy -f "$work/shop.yaml"
changes_nothing 'the move is on record' 0 "$(deploy_id "$work/first.out")" volume show shop/data
changes_nothing 'the old copy is listed' 0 'm2.* replaced|replaced.* m2' volume ls shop
changes_nothing 'and is not deleted without --yes' 2 'm2.*--yes' volume prune

old=$(copies shop | grep ^m2/)
fault kill m2
within 30 fault start m2
within 60 all_answer || bail "m2 does not return: $(cat "$work/answer")"
judge_serves shop 30
judge_data shop
[ -s "$(data_dir "$old")/journal" ] || wrong 'the old copy is gone'
prunes shop
case_result 'the old copy does not start at a boot, and stays until it is pruned'
done_testing
