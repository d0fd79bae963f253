#!/bin/sh
# test: long, 22 s; needs: clients
# A snapshot fails if a writer runs during its freeze.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

is_in() { # is_in STATE
	engine_api GET "/containers/$container/json" | grep -q "\"Status\":\"$1\""
}

has_policy() {
	engine_api GET "/containers/$container/json" | grep -q '"RestartPolicy":{"Name":"always"'
}

# After six restarts, the engine waits for several seconds.
waits_long() {
	is_in restarting && engine_api GET "/containers/$container/json" | grep -Eq '"RestartCount":([6-9]|[1-9][0-9])'
}

# A frozen process exits only when it is thawed, unless its cgroup is of version 2.
kill_process() {
	pid=$(pgrep -x testsvc)
	kill -KILL "$pid"
	version_1=$(sed -n 's/^[0-9]*:freezer:\(..\)/\1/p' "/proc/$pid/cgroup" 2>/dev/null)
	[ -z "$version_1" ] || inside m1 sh -c 'echo THAWED >"/sys/fs/cgroup/freezer$1/freezer.state"' sh "$version_1"
}

unpause() {
	engine_api POST "/containers/$container/unpause"
}

# disturbed PHASE COMMAND: runs the command while a snapshot waits before that phase.
disturbed() {
	touch "$PLOYZ_FAILPOINT/shop.$1"
	ctl volume snapshot shop --name torn >"$work/out" 2>&1 </dev/null &
	snapshot=$!
	within 60 is_in paused || wrong 'the container is not paused'
	"$2"
	within 20 is_in running || wrong 'the container does not run'
	rm "$PLOYZ_FAILPOINT/shop.$1"
	! wait "$snapshot" || wrong 'the snapshot succeeds'
	said 'was started or resumed during the freeze; '
	! ctl volume ls shop | grep -q torn || wrong 'the snapshot is kept'
	within 60 answers shop.test /health ready || wrong 'the service does not answer'
}

machines_start 1
untrack m1
gateway=$(address m1):80
DOCKER_HOST=unix://$lab/m1/run/docker.sock
journal_manifest shop m1 | journal_deploy shop
container=$(containers shop)

disturbed capture kill_process
case_result 'the engine restarts the writer before the final pass' "$work/out"
disturbed thaw unpause
case_result 'an operator resumes the writer' "$work/out"
succeeds volume snapshot shop --name whole
case_result 'the next snapshot succeeds' "$work/out"

# The engine cannot pause a container that waits for its restart.
sed 's|\[/bin/testsvc\]|[sh, -c, "[ ! -e /data/crash ] \&\& exec testsvc"]|' "$spaces/shop/manifest.yaml" >"$work/crash.yaml"
journal_deploy shop <"$work/crash.yaml"
container=$(containers shop)
within 30 has_policy || wrong 'the engine does not restart the container'
touch "$(volumes_dir m1)/ployz.shop.data/_data/crash"
kill_process
within 60 waits_long || wrong 'the container does not wait for its restart'
succeeds volume snapshot shop --name crashing
rm "$(volumes_dir m1)/ployz.shop.data/_data/crash"
within 90 answers shop.test /health ready || wrong 'the service does not return'
case_result 'a writer that waits for its restart is started after the freeze' "$work/out"
done_testing
