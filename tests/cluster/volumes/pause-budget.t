#!/bin/sh
# test: long, 110 s; needs: clients
# The due runs of `protect` leave out a volume whose pause exceeds its budget, and say so once. No other run does.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY

has_other_standby() { # has_other_standby NAMESPACE COPY
	newest=$(listed "$1" standby | tail -n 1) && [ -n "$newest" ] && [ "$newest" != "$2" ]
}

has_skipped() {
	ctl schedule show protect-standby >"$work/out" 2>&1
	tr -s '\n ' ' ' <"$work/out" | grep -q 'volume shop/data is not due'
}

figures_of() { # figures_of ARGUMENT…
	ctl "$@" 2>&1 </dev/null | tr -s '\n ' ' ' | grep -Eo 'every [0-9hm]+ instead of every 1m, with a pause of [0-9.]+ ?m?s' | sort -u
}

alerts() {
	sed 's/"ended":.*//' "$work/requests" | grep '"kind":"pause-long"'
}

# Prints the objects of the stale standbys, as a client finds them five minutes from now.
stale_later() {
	LD_PRELOAD=$work/before-faketime.so:$library FAKETIME=+5m FAKETIME_DONT_FAKE_MONOTONIC=1 ployzctl --dir "$cluster_dir" --json doctor |
		jq -r '.. | select(.kind? == "standby-stale") | .object' | sort -u | xargs
}

library=$(find /usr/lib -name libfaketimeMT.so.1 | head -n 1)
[ -n "$library" ] || bail 'libfaketime is not installed: tests/setup/packages check'
must "${CC:-cc}" -D_GNU_SOURCE -shared -fPIC -O2 -o "$work/before-faketime.so" tests/lib/before-faketime.c
machines_start 2
gateway=$(address m1):80
host=$(address m1 | sed 's/[0-9]*$/254/'):8099
: >"$work/requests"
start "$work/listener.log" tests/lib/listener "$host" "$work/requests"
large_on shop m1 1 'pause_budget: 10ms'
large_on own m1 1 'pause_budget: 10ms'
large_on ample m1 1 'pause_budget: 10m'
succeeds schedule add own --every 10s -- volume standby own --on m2
succeeds protect --yes --every 1m --webhook "http://$host/hook"
first=$(listed shop standby)
[ -n "$first" ] || wrong 'protect makes no standby'

for _ in 1 2; do
	within 60 has_other_standby own "$(listed own standby | tail -n 1)" || wrong 'the schedule does not refresh'
done
succeeds schedule rm own
succeeds ns rm own --volumes --yes --wait 1m
case_result "an operator's own schedule is not delayed" "$work/out"

before=$(listed ample standby | tail -n 1)
# An unchanged volume would need no new copy.
change_page ample
change_page shop
within 150 has_other_standby ample "$before" || wrong 'a volume within its budget is not refreshed'
within 90 has_skipped || wrong 'no run names the volume'
[ "$(listed shop standby)" = "$first" ] || wrong 'the volume is refreshed'
case_result 'a due run leaves out only the volume that exceeds its budget' "$work/out"

within 30 is_healthy || wrong 'that is a problem'
figures=$(figures_of doctor)
[ -n "$figures" ] || wrong 'doctor has no note'
for verb in risk 'risk m1' 'protect --dry-run'; do
	# shellcheck disable=SC2086 # a list of words
	[ "$(figures_of $verb)" = "$figures" ] || wrong "$verb lacks '$figures': $(ctl $verb 2>&1)"
done
within 90 alerts || wrong 'there is no alert'
alerts | grep -qF "$figures" || wrong "the alert lacks '$figures': $(alerts)"
case_result 'doctor, risk, protect and the alert have the same pause and interval' "$work/out"

[ "$(stale_later)" = ample/data ] || wrong "the stale standbys would be '$(stale_later)'"
case_result 'its standby is not stale at an age at which another one is'

within 60 ctl schedule run protect-standby || wrong 'the run fails'
has_other_standby shop "$first" || wrong 'it is not refreshed'
! happens 25 eval '[ "$(grep -c " POST " "$work/requests")" -ne 1 ]' || wrong "$(cat "$work/requests")"
case_result '`schedule run` is not delayed, and the alert stays the only one'

budget=$(ctl doctor 2>&1 | tr -s '\n ' ' ' | grep -o 'pause_budget: [0-9ms]*') || wrong 'the note has no budget'
sed -i "s/pause_budget: 10ms/$budget/" "$work/shop.yaml"
succeeds deploy -f "$work/shop.yaml" --wait 1m
[ -z "$(figures_of doctor)$(figures_of protect --dry-run)" ] || wrong "the volume is still delayed with $budget"
case_result 'the printed budget ends the delay' "$work/out"
done_testing
