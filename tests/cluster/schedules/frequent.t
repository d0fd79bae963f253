#!/bin/sh
# test: long, 280 s; needs: clients
# Under `protect`, standbys are refreshed every 30 s: quietly, independently, and not at all while they are unchanged.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

standby_of() { # standby_of NAMESPACE FILTER: applies it to the newest standby.
	ctl --json volume ls "$1" 2>/dev/null </dev/null | jq -rs "map(select(.state == \"standby\")) | max_by(.generation) | $2"
}

taken_s() { # taken_s NAMESPACE
	date -d "$(standby_of "$1" .copy.capture.taken)" +%s 2>/dev/null || echo 0
}

is_newer() { # is_newer NAMESPACE SECONDS
	[ "$(taken_s "$1")" -gt "$2" ]
}

await_refresh() { # await_refresh NAMESPACE
	within 90 is_newer "$1" "$(date +%s)" || wrong "the standby of $1 stays old: $(ctl schedule show protect-standby 2>&1)"
}

has_stamp() { # has_stamp NAMESPACE
	[ "$(standby_of "$1" .copy.capture.stamp)" != null ]
}

is_refreshing() { # is_refreshing NAMESPACE
	ctl --json lease ls | grep "\"namespace\":\"$1\"" | grep '"state":"held"' | grep -q '"yields":true'
}

traces() {
	ctl events --since 1 2>&1 | wc -l
	ctl deploy ls 2>&1 | wc -l
	grep -c 'copy [0-9]* of volume\|deploy .* of namespace\|schedule protect-standby' "$work/lab.log"
}

machines_start 2
gateway=$(address m1):80
large_on shop m1 20
journal_on idle m1
exits_with 2 protect
said 'every 30 s'
succeeds protect --yes
writer_start shop m1
within 90 has_stamp idle || wrong 'the standby of the idle volume has no stamp'
await_refresh shop
traces >"$work/traces"
generation=$(standby_of idle .generation)
oldest_s=0
for _ in 1 2; do
	before_s=$(taken_s shop)
	await_refresh shop
	[ $(($(date +%s) - before_s)) -le "$oldest_s" ] || oldest_s=$(($(date +%s) - before_s))
done
[ "$oldest_s" -le 60 ] || wrong "the standby was $oldest_s s old"
[ "$(standby_of idle .generation)" = "$generation" ] || wrong 'the idle volume is copied again'
is_newer idle $(($(date +%s) - 60)) || wrong 'the standby of the idle volume counts as old'
traces | diff "$work/traces" - >"$work/out" || wrong "the refreshes leave traces: $(tail -n 30 "$work/lab.log")"
is_healthy || wrong "doctor: $(cat "$work/out")"
case_result 'standbys are less than a minute old, and their refreshes leave no traces' "$work/out"

append idle.test two
await_refresh idle
grep -qsx two "$(data_dir "$(listed idle standby | tail -n 1)")/journal" || wrong 'the standby lacks a write'
case_result 'a write to an idle volume is copied' "$work/out"

sed 's/stop_grace: 1s/stop_grace: 2s/' "$work/shop.yaml" >"$work/next.yaml"
digest=$(ctl --json plan -f "$work/next.yaml" 2>/dev/null | jq -r .digest)
await_refresh shop
succeeds deploy -f "$work/next.yaml" --approved "$digest"
within 60 is_refreshing shop || wrong 'no refresh is seen'
succeeds volume snapshot shop --name during
case_result 'a plan stays valid, and a command interrupts a refresh' "$work/out"

# The restart holds the lease when a run begins, and ends 5 s later.
: >"$PLOYZ_FAILPOINT/shop.commit"
start "$work/restart.log" ctl restart shop
restarter=$started
within 60 grep -q 'waiting before phase commit' "$work/restart.log" || wrong "no restart: $(cat "$work/restart.log")"
due_s=$(($(date +%s) / 30 * 30 + 30))
sleep $((due_s + 5 - $(date +%s)))
rm "$PLOYZ_FAILPOINT/shop.commit"
wait "$restarter" || wrong "the restart fails: $(cat "$work/restart.log")"
within 60 is_newer shop "$due_s" || wrong 'no refresh follows'
[ "$(taken_s shop)" -lt $((due_s + 30)) ] || wrong 'the refresh has waited for the next run'
case_result 'a refresh that meets a deploy follows it at once' "$work/restart.log"

writer_stop shop
mkfifo "$work/answer-pipe"
start "$work/rm.log" sh -c 'exec script -qefc "$0" /dev/null <"$1"' "ployzctl --dir $lab/m1 ns rm idle --volumes" "$work/answer-pipe"
remover=$started
exec 8>"$work/answer-pipe"
within 30 grep -q 'for good' "$work/rm.log" || wrong "no question: $(cat "$work/rm.log")"
append idle.test three
await_refresh idle
echo y >&8
wait "$remover" || wrong "ns rm fails: $(cat "$work/rm.log")"
exec 8>&-
[ -z "$(copies idle)" ] || wrong "idle keeps $(copies idle | xargs)"
case_result 'a refresh during the question does not prevent a removal' "$work/rm.log"

succeeds protect --off --yes
within 30 has_count shop m2 0 || wrong "m2 keeps $(copies shop | xargs)"
within 30 test ! -e "$lab/m2/state/volume/undo.shop.data" || wrong 'the earlier states stay'
case_result 'the end of the protection deletes the earlier states' "$work/out"
done_testing
