#!/bin/sh
# test: long, 26 s; needs: clients
# Commands with --wait, while a failpoint holds another deploy of their namespace.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"

# holder_start NAME: starts a deploy of this version, which waits before its commit.
holder_start() {
	web_manifest shop 1 "$1" >"$work/holder.yaml"
	: >"$PLOYZ_FAILPOINT/shop.manifest"
	ctl_start "$work/holder" deploy -f "$work/holder.yaml"
	within 60 held manifest "$work/holder" || bail "the deploy does not wait: $(cat "$work/holder")"
}

# waiter_start NAME ARGUMENT…
waiter_start() {
	waiter=$work/$1
	shift
	ctl_start "$waiter" "$@" --wait 5m
	within 60 grep -q '^waiting up to 5 min for the lease of namespace shop: ' "$waiter" ||
		wrong "$* does not wait: $(cat "$waiter")"
}

# ends NAME CODE
ends() {
	within 90 ctl_ended "$work/$1"
	[ "$(ctl_code "$work/$1")" = "$2" ] || wrong "$1 does not end with $2: $(cat "$work/$1")"
}

holder_end() {
	rm "$PLOYZ_FAILPOINT/shop.manifest"
	ends holder 0
}

runs() { # runs NAME REPLICAS
	ctl ns manifest shop | grep -qw "$1" || wrong "the manifest is not that of $1"
	[ "$(head_has shop | wc -l)" -eq "$2" ] || wrong "the slots are: $(head_has shop)"
}

engine_kept
lab_start 2 --engine "$work/engine"
for version in v0 v1; do
	web_manifest shop 1 "$version" >"$work/shop.yaml"
	ctl deploy -f "$work/shop.yaml" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
done

holder_start v2
run ctl restart shop
exits 4 'without --wait, a held lease fails the command'
run ctl restart shop --wait 2s
like "$code $err" '^4 ' 'and so it does after the time of --wait'
is "$(printf '%s\n' "$err" | grep -c "^waiting .* $(deploy_id "$work/holder") on machine m1")" 1 'the holder is named once'

waiter_start interrupted restart shop
kill -TERM "$(cat "$work/interrupted.pid")"
ends interrupted 130
case_result 'a signal ends the wait' "$work/interrupted"

waiter_start scale scale shop/web=2
waiter_start restart --machine m2 restart shop/web
waiter_start rollback rollback shop
waiter_start sweep deploy sweep shop
waiter_start branch branch shop test
holder_end
ends scale 0
ends restart 0
ends sweep 0
ends branch 0
ends rollback 5
runs v2 2
ctl ns manifest test | grep -qw v2 || wrong 'the branch is not of the new revision'
case_result "waiting commands build on the holder's revision, and a rollback does not undo it" \
	"$work/scale" "$work/restart" "$work/rollback"

echo one | ctl secret set shop/key >"$work/out" 2>&1 || bail "$(cat "$work/out")"
{ web_manifest shop 3 v4 && echo '    env: {KEY: {secret: key}}'; } >"$work/shop.yaml"
holder_start v3
waiter_start deploy deploy -f "$work/shop.yaml"
echo two | ctl secret set shop/key >"$work/out" 2>&1 || bail "$(cat "$work/out")"
holder_end
ends deploy 0
runs v4 3
ctl --json ns manifest shop | grep -q '"secret":"key","version":2' || wrong "it has the old secret: $(ctl --json ns manifest shop)"
case_result 'a waiting deploy is planned again, with the current secrets' "$work/deploy"

holder_start v5
waiter_start rollback rollback shop
ctl deploy cancel "$(deploy_id "$work/holder")" >"$work/out" 2>&1
rm "$PLOYZ_FAILPOINT/shop.manifest"
within 60 ctl_ended "$work/holder"
[ "$(ctl_code "$work/holder")" = 6 ] || wrong 'the holder was not cancelled'
ends rollback 0
runs v3 1
case_result 'a rollback continues if the holder commits nothing' "$work/holder" "$work/rollback"
done_testing
