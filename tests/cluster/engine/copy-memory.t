#!/bin/sh
# test: long, 150 s
# Tests that copies never take production's memory, on a machine whose cgroup has memory for only one copy of the data.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh
. tests/lib/podman.sh
. tests/lib/cluster.sh
. tests/lib/small-machine.sh

unset DOCKER_HOST
small_machine "$0" || skip_all 'the engine cannot limit memory here'
if [ "${TEST_ENGINE-}" = podman ]; then podman_start "$0"; fi
# shellcheck disable=SC2119 # the default options
cluster_with_images

# release NAME [MIGRATION]: db holds as many megabytes as its volume specifies. dd keeps its buffer while the pipe is full.
# A connection to db starts a process that takes too much.
release() {
	cat >"$work/shop.yaml" <<END
namespace: shop
services:
  db:
    image: $image:v1
    command: [/bin/sh, -c, 'nc -ll -p 7000 -e busybox dd if=/dev/zero of=/dev/null bs=1200M count=1 &
      busybox dd if=/dev/zero bs=\$(cat /data/size || echo 1)M | sleep 9999']
    mounts: [{volume: data, target: /data}]
    stop_grace: 1s
  web:
    image: $image:v1
    command: [/bin/testsvc, --name, $1]
    pre_deploy: {command: [/bin/sh, -c, '${2:-true}']}
    stop_grace: 1s
volumes: {data: {}}
END
}
inside() { # inside TARGET SCRIPT
	ctl exec "$1" -- /bin/sh -c "$2" </dev/null
}
# holds NAMESPACE MIB: whether a process of its db has that size.
holds() {
	inside "$1/db" 'cat /proc/[0-9]*/status' | awk -v kb="$2"000 '/^RssAnon/ && $2 > kb { found = 1 } END { exit !found }'
}
is_untouched() {
	is "$(life "$(containers shop db)")" "$before" '  production still runs'
	ok '  with its data' holds shop 600
}

release one
deploy "$work/shop.yaml"
must inside shop/db 'echo 600 >/data/size; busybox dd if=/dev/zero of=/data/cached bs=1M count=100; cat /data/cached /data/cached >/dev/null'
must ctl restart shop/db --yes
within 30 holds shop 600 || bail 'production does not load its data'
must inside shop/db 'cat /data/cached /data/cached >/dev/null'
before=$(life "$(containers shop db)")
leave_memory 400

run ctl branch shop full --yes
exits 6 'a branch whose data does not fit is refused'
like "$err" 'needs 60[0-9] MiB of memory there, going by what shop uses, but only [23][0-9][0-9] MiB is spare' '  without counting the page cache'
is "$(ctl volume ls 2>&1 | grep -c full)" 0 '  before it has a volume'
release two
run ctl plan --rehearse -f "$work/shop.yaml"
like "$out$err" 'cannot rehearse' 'so is a rehearsal'
like "$err" 'is spare' '  for that reason'
is_untouched

for name in one two; do
	run ctl branch shop $name --volumes fresh --yes
	exits 0 'the step of the refusal works' || bail "$err"
done
is "$(inside one/db 'cat /proc/1/oom_score_adj') $(ctl run one/web -- cat /proc/self/oom_score_adj </dev/null 2>/dev/null) \
$(inside shop/db 'cat /proc/1/oom_score_adj')" '1000 1000 500' "the containers of a copy are the kernel's first victims"
ok 'a copy can use the spare memory' inside one/db 'busybox dd if=/dev/zero of=/dev/null bs=180M count=1'
run inside one/db 'busybox dd if=/dev/zero of=/dev/null bs=500M count=1'
exits 137 '  but no more'
is_untouched

# Each of the two is within the limit of its container, and the machine has memory for both.
leave_memory 600
sleep 2
must ctl branch shop three --volumes fresh --yes
must ctl branch shop four --volumes fresh --yes
ctl exec three/db -- /bin/sh -c 'busybox dd if=/dev/zero bs=260M count=1 | sleep 20' </dev/null >/dev/null 2>&1 &
end_later $!
ok 'one copy takes more than half of the spare memory' within 15 holds three 260
run inside four/db 'busybox dd if=/dev/zero of=/dev/null bs=260M count=1'
ok '  another one cannot take as much beside it' eval '[ "$code" = 137 ] || ! holds three 260'
is_untouched
for name in two three four; do must ctl ns rm $name --volumes --yes; done

cat >"$work/greedy.yaml" <<END
namespace: one
services:
  db: {image: "$image:v1", command: [/bin/sleep, "9999"], mounts: [{volume: data, target: /data}], stop_grace: 1s}
  web: {image: "$image:v1", command: [/bin/busybox, dd, if=/dev/zero, of=/dev/null, bs=900M], ready: {running: 5s}}
volumes: {data: {}}
END
run ctl --json deploy -f "$work/greedy.yaml" --yes
exits 6 'a later deploy to the branch has the limit too'
like "$out" '"oom_killed":true' '  its record has the cause'
like "$out$err" 'kernel for lack of memory.*free memory on that machine' '  and so has its error'
unlike "$out$err" 'allow-outside' '  which does not advise to open the copy'
is_untouched
must ctl ns rm one --volumes --yes

# The copy starts small, because only production has loaded its data.
leave_memory 900
must inside shop/db 'echo 1 >/data/size'
release two 'exec busybox dd if=/dev/zero of=/dev/null bs=100M count=1'
run ctl plan --rehearse -f "$work/shop.yaml"
like "$out$err" 'rehearsal of shop: passed' 'with memory for it, a rehearsal passes'
release two 'exec busybox dd if=/dev/zero of=/dev/null bs=1200M count=1'
run ctl plan --rehearse -f "$work/shop.yaml"
like "$out$err" 'rehearsal of shop: cannot rehearse' 'a migration that the kernel kills is not blamed on the release'
like "$err" 'cannot rehearse namespace shop: .*kernel .*for lack of memory' '  and the error has the reason'
# Podman does not report the kill of a child process.
if [ "${TEST_ENGINE-}" != podman ]; then
	release two 'sleep 6 | nc db 7000; false'
	run ctl plan --rehearse -f "$work/shop.yaml"
	# cgroup v1 does not tell which container has lost a process.
	victim='service db'
	[ "${SMALL_MACHINE##*/}" = memory.max ] || victim='a copy'
	like "$err" "cannot rehearse namespace shop: .*the kernel (has )?killed a process of $victim" 'nor is one whose database is killed'
fi
is_untouched
done_testing
