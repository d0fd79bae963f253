#!/bin/sh
# test: long, 44 s
# Tests `deploy --watch --rollback` with a worker that crashes after the commit, also against another operator's deploy.
. tests/cluster/commands/commands.sh

# manifest VERSION: prints the path of a manifest whose worker keeps exiting once it has the file /tmp/bad.
manifest() {
	cat >"$work/$1.yaml" <<END
namespace: site
services:
  worker:
    image: "ployz-hello:1"
    entrypoint: [/bin/sh, -c, "until [ -e /tmp/bad ]; do sleep 1; done; echo damaged $1; sleep 1; exit 3"]
    stop_grace: 200ms
END
	echo "$work/$1.yaml"
}
begin_watch() { # begin_watch VERSION
	log=$work/$1.log
	start "$log" ployzctl --dir "$lab/m1" deploy -f "$(manifest "$1")" --watch 2m --rollback --wait 2m
	watcher=$started
	within 90 grep -q '^watching revision' "$log" || bail "the watch does not begin: $(cat "$log")"
}
damage() {
	on m1 exec site/worker sh -c ': >/tmp/bad' >"$work/out" 2>&1 </dev/null || bail "$(cat "$work/out")"
}
last_commit() {
	on m1 --json ns show site | jq -r '"\(.verb) \(.revision)"'
}

run on m1 deploy -f "$(manifest first)" --watch 2s --rollback
like "$code $(echo "$out" | tail -n 1)" '^0 .*shows no regression' 'a good first deploy is kept' || diag "$err"

begin_watch second
damage
wait "$watcher"
is "$? $(last_commit)" '10 rollback 3' 'a worker that begins to crash is rolled back'
like "$(cat "$log")" 'service worker, worse: .*exit code 3' 'the verdict has the cause'

begin_watch third
touch "$PLOYZ_FAILPOINT/site.head"
start "$work/other.log" ployzctl --dir "$lab/m2" deploy -f "$(manifest other)"
within 60 grep -q 'before phase head' "$work/other.log" || bail "$(cat "$work/other.log")"
damage
ok 'the rollback waits for the lease of another deploy' within 90 grep -q '^waiting up to' "$log"
rm "$PLOYZ_FAILPOINT/site.head"
wait "$watcher"
is "$? $(last_commit)" '10 deploy 5' 'and does not undo that deploy'
like "$(cat "$log")" 'not rolled back, because another revision has followed' 'the verdict states why'
done_testing
