#!/bin/sh
# test: long, 24 s; needs: clients
# Tests plans and reports after a change outside of a deploy: a container that was stopped or removed, a gateway that
# hangs, a grant that was withdrawn. It also checks that a deploy which changes nothing appends nothing.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

cluster_with_images

try_deploy() { # try_deploy FILE
	run ctl deploy -f "$1"
}
log_end() {
	stream_info PLOYZ_INTENT | sed -n 's/.*"last_seq": *\([0-9]*\).*/\1/p'
}
web_manifest shop 2 shop >"$work/shop.yaml"
try_deploy "$work/shop.yaml"
exits 0 'two replicas'

# --- a deploy that changes nothing, after one that failed
sed 's/http: {port: http, path: .health}, interval: 200ms/exec: [\/bin\/false], interval: 100ms, retries: 2/' \
	"$work/shop.yaml" >"$work/bad.yaml"
try_deploy "$work/bad.yaml"
exits 6 'a deploy that fails'
before=$(log_end)
try_deploy "$work/shop.yaml"
like "$err" 'nothing to change' 'then one that changes nothing'
is "$(log_end)" "$before" 'appends nothing to the log'
committed=$(ctl ns history shop | awk 'NR == 2 {print $1 " " $2 " " $3}')
is "$(ctl ns show shop | sed -n 's/^revision *\([0-9]*\), committed at sequence \([0-9]*\), \(.*\)/\1 \2 \3/p')" "$committed" \
	'ns show and ns history agree on revision, sequence and time'

# --- an instance that was stopped, and one that was removed
instance_of() {
	ctl --json ps shop | sed -n "s/.*\"id\":\"\([^\"]*\)\".*\"slot\":$1[,}].*/\1/p"
}
state_is() {
	ctl ps shop 2>/dev/null | grep -q " $1 .* $2 "
}
stopped=$(instance_of 0) removed=$(instance_of 1)
engine_api POST "/containers/$stopped/stop?t=1" >"$work/out"
ok 'stopped by hand: failed' within 30 state_is failed "$stopped"
run ctl ps shop
like "$err" "instance $stopped of shop/web .* failed: .*the engine will not restart it; run .*ployzctl restart shop/web" \
	'ps says why, and what to do'
run ctl status
exits 1 'status says no'
like "$out" "instance $stopped of shop/web .*ployzctl restart shop/web" 'and the same'
run ctl plan -f "$work/shop.yaml"
exits 1 'the plan has something to change'
like "$out" '~ 0 replace .* the engine will not restart it' 'replaces it, and says why'
engine_api POST "/containers/$stopped/start" >"$work/out"
ok 'started by hand: ready again' within 30 state_is ready "$stopped"
engine_api POST "/containers/$stopped/stop?t=1" >"$work/out"
engine_api DELETE "/containers/$removed?force=1" >"$work/out"
within 30 state_is failed "$stopped"
ok 'one whose container was removed is listed, too' within 30 state_is '\(gone\|failed\)' "$removed"
run ctl restart shop/web
exits 0 'the command that ps and status name'
run ctl status
exits 0 'brings both back'

# --- a pre_deploy command ends with its deploy
{
	web_manifest pre 1 pre
	echo '    pre_deploy: {command: [/bin/sleep, "600"], timeout: 20m}'
} >"$work/pre.yaml"
start "$work/pre.log" ployzctl --dir "$cluster_dir" deploy -f "$work/pre.yaml"
pre_runs() {
	ctl ps pre | grep -q ' pre_deploy '
}
ok 'a pre_deploy command is listed while it runs' within 20 pre_runs
run ctl deploy cancel "$(sed -n 's/^deploy \([a-z2-7]*\)$/\1/p' "$work/pre.log")"
exits 0 'its deploy is cancelled'
is "$(containers pre)" '' 'and nothing of it is left'

# --- a grant that is withdrawn
{
	web_manifest blog 1 blog
	echo 'grants: {blog.test: [shop]}'
} >"$work/blog.yaml"
try_deploy "$work/blog.yaml"
sed 's/hosts: \[shop.test\]/hosts: [blog.test], path: \/shop/' "$work/shop.yaml" >"$work/path.yaml"
try_deploy "$work/path.yaml"
ok 'a granted path is served' within 30 answers blog.test /shop shop
sed '/^grants/d' "$work/blog.yaml" >"$work/alone.yaml"
run ctl plan -f "$work/alone.yaml"
like "$out" 'warning: route blog.test/shop of namespace shop will lose its grant and no longer be served' \
	'the plan names the route that loses its grant'
try_deploy "$work/alone.yaml"
run ctl route ls
exits 1 'route ls says no'
like "$err" 'cannot serve route blog.test/shop of shop/web .*does not grant it to shop' 'and names the route'
run ctl status
like "$out" 'route blog.test/shop of shop/web not served .*does not grant it to shop' 'so does status'
try_deploy "$work/blog.yaml"
run ctl route ls
exits 0 'granted again, it is served'

# --- a gateway that does not answer
haproxy=$(pid_of gateway)
worker=$(child_of "$haproxy" haproxy)
at_end "kill -CONT $haproxy $worker"
not_served() {
	ctl route ls 2>/dev/null | grep -q '^blog.test/ .* not served '
}
kill -STOP "$haproxy" $worker
ok 'while HAProxy hangs, route ls calls no route served' within 30 not_served
run ctl route ls
exits 1 'and says no'
like "$err" 'cannot serve any route on machine .*HAProxy' 'with the reason'
kill -CONT "$haproxy" $worker
is_served() {
	ctl route ls
}
ok 'it goes on: served' within 30 is_served

# --- a namespace that does not exist
leases=$(ctl --json lease ls)
for verb in 'ns rm' 'ns show' 'ns history' ps events 'deploy sweep' 'deploy ls' rollback; do
	# shellcheck disable=SC2086 # two words
	run ctl $verb typo
	exits 1 "$verb of a namespace that does not exist"
	is "$err" 'ployzctl: cannot find namespace typo: it does not exist; run `ployzctl ns ls`' 'says so'
done
run ctl diff typo 1
exits 1 'diff, too'
is "$(ctl --json lease ls | sed 's/"quiet_ms":[0-9]*//')" "$(printf '%s' "$leases" | sed 's/"quiet_ms":[0-9]*//')" \
	'and none leaves a lease'
done_testing
