#!/bin/sh
# test: gate, 54 s
# One deploy over three machines, each with its own container engine and a replica of the store. Only the first machine
# has the image. Afterwards every machine must reach every instance, directly and through its gateway. Then a volume
# is migrated, branched and saved with restic, and restored on a new cluster after the loss of all three machines.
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

lab=$ENGINE_TMPDIR/lab
lab_store=''
who=/file/etc/hostname
image=plt-three

lab_start 3
like "$(on m1 quorum show 2>&1)" '^the store runs on m1, (m2, m3|m3, m2)[,;]' 'each machine has a replica of the store'
DOCKER_HOST=unix://$lab/m1/run/docker.sock engine_image "$image:v1" || bail 'the engine takes no image'
next_deploy m2
becomes_whole 60
case_result 'a deploy through m2 is served by every machine' "$work/next.out"
is "$(head_has shop | cut -d ' ' -f 2 | sort -u | wc -l)" 3 'each machine runs an instance'

# --- data

cluster_dir=$lab/m1
gateway=$(address m1):80

runs_on() { # runs_on NAMESPACE: prints the machines whose engines have its containers.
	for member in $members; do
		! engine_has "$member" | grep -q " $1\\." || echo "$member"
	done
}

{
	web_manifest notes 1 notes
	printf '%s\n' '    mounts: [{volume: data, target: /data}]' 'volumes: {data: {}}'
} >"$work/notes.yaml"
succeeds deploy -f "$work/notes.yaml"
append notes.test first
target=$(others "$(runs_on notes)" | cut -d ' ' -f 2)
succeeds migrate notes/web --to "$target" --yes
[ "$(runs_on notes)" = "$target" ] || wrong "the service runs on '$(runs_on notes)' instead of $target"
append notes.test moved
has_lines notes.test 'first moved'
case_result 'a service moves to another machine with its data' "$work/out"

succeeds branch notes draft --host notes.test=draft.test --to m1 --yes
append draft.test branched
has_lines draft.test 'first moved branched'
has_lines notes.test 'first moved'
case_result 'a branch has its own copy of the data' "$work/out"

succeeds offsite set "$ENGINE_TMPDIR/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds offsite backup
append notes.test unsaved
case_result 'the cluster is saved in an off-site repository' "$work/out"

end_pid "$lab_pid" 60
lab=$ENGINE_TMPDIR/new
lab_start 1
cluster_dir=$lab/m1
gateway=$(address m1):80
succeeds offsite restore --from "$work/recovery" --yes
has_lines notes.test 'first moved'
has_lines draft.test 'first moved branched'
answers shop.test / w1 || wrong 'shop is not served'
case_result 'one command restores the services, their image and their data on a new machine' "$work/out"
done_testing
