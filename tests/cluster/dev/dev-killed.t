#!/bin/sh
# test: long, 14 s; needs: clients
# A `ployzctl dev` with its own dockerd is killed and restarted at once. Nothing may be left after it exits.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

cluster_dir=$ENGINE_TMPDIR/dev gateway=127.0.0.1:8080 image=plt
DOCKER_HOST=unix://$cluster_dir/run/docker.sock

cluster_run() {
	start "$work/dev.log" ployzctl dev --dir "$cluster_dir"
	dev_pid=$started
}
links() {
	ip -o link | cut -d ' ' -f 2
}

before=$(links)
cluster_up
engine_image plt:v1 || bail 'the engine takes no image'
# The engine needs the whole stop_grace to stop this container.
web_manifest shop 1 shop --ignore-term | sed 's/stop_grace: 1s/stop_grace: 3s/' >"$work/shop.yaml"
run ctl deploy -f "$work/shop.yaml"
exits 0 'a deploy'

kill -KILL "$dev_pid"
cluster_up
unlike "$(cat "$work/dev.log")" 'pid file found|starting it again' 'killed and started at once: every program starts'
ok 'the service answers again' within 30 answers shop.test / shop

kill -KILL "$dev_pid" "$(pid_of engine)"
cluster_up
# A dockerd that was killed does not always start its containers again.
web_manifest shop 1 next >"$work/shop.yaml"
run ctl deploy -f "$work/shop.yaml"
exits 0 'killed together with its engine and started at once: a deploy succeeds'

end_pid "$dev_pid" 60
is "$(links)" "$before" 'no link stays after the end' || diag "$(tail -n 30 "$work/dev.log")"
is "$(ps -eo stat,comm | grep -E '^[^Z].* (dockerd|containerd|testsvc|haproxy|nats-server)')" '' 'no process'
ok 'and no socket or pid file' test ! -e "$cluster_dir/run"
done_testing
