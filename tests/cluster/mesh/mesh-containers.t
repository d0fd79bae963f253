#!/bin/sh
# test: long, 89 s; needs: clients
# Tests a cluster on this host in which each machine has its own container engine. An image that only the first machine
# has is deployed to all of them, while a machine loses power or is cut off. The cluster must be healthy after each
# case.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
command -v dockerd >/dev/null || skip_all 'there is no dockerd'
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

# Uses the disk, because /tmp may be a tmpfs.
lab=$ENGINE_TMPDIR/lab
cluster_dir=$lab/$store
who=/file/etc/hostname
image=plt-$$

lab_start 3
diag "$(grep '^ready in' "$work/lab.log")"
DOCKER_HOST=unix://$lab/$store/run/docker.sock engine_image "$image:v1" || bail 'the engine takes no image'
said=''
next_deploy "$store"
becomes_whole 60
case_result "an image that only $store has, deployed over three machines$said" "$work/next.out"

for case in 'kill m3' 'cut m2'; do
	# shellcheck disable=SC2086 # FAULT MACHINE
	set -- $case
	said=''
	# shellcheck disable=SC2046 # a list of names
	traffic $(others "$2")
	manifest_next "$work/mid.yaml"
	on "$store" deploy -f "$work/mid.yaml" >"$work/mid.out" 2>&1 </dev/null &
	hand=$!
	end_later $hand
	soon 3000 grep -q 'starting on' "$work/mid.out" || wrong 'nothing starts'
	fault "$1" "$2"
	wait "$hand"
	outcome=$?
	undo "$1" "$2"
	next_deploy "$store"
	becomes_whole 60
	traffic_end 4
	case_result "$1 $2 while instances start: that deploy $(outcome_text "$outcome")$said" "$work/mid.out"
done
done_testing
