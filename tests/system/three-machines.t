#!/bin/sh
# One deploy over three machines, each with its own container engine and a replica of the store. Only the first machine
# has the image. Afterwards every machine must reach every instance, directly and through its gateway.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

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
done_testing
