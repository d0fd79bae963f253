#!/bin/sh
# test: gate, 87 s
# A mirror of nats-server 2.10 that meets a replica which lags sets its last sequence back, and then states the time of
# that event for its last entry. meshd must not take that for an entry which the store has lost.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh

need_nats oldest
PATH=$BUILD/nats/$version:$PATH
. tests/lib/meshd.sh

append() { # append NAMESPACE
	as leased append "ployz.v1.intent.namespace.$1" "{\"namespace\":\"$1\"}" 0
}
mirror_ends_at() {
	[ "$(last_of PLOYZ_INTENT "$machine")" = "$1" ]
}
stated_time() { # stated_time DOMAIN
	info PLOYZ_INTENT "$1"
	json '$j->{state}{last_ts}'
}

cluster_begin
within 30 says ': ready' && within 30 mirrored || bail 'the cluster does not start'
end_pid "$meshd_pid"

# Without meshd, only a mirror that attaches directly can meet the store.
info PLOYZ_INTENT "$machine"
config=$(json '$j->{config}{mirror}{external}{api} = q($JS.ployz.API); encode_json($j->{config})')
as meshd request "\$JS.$machine.API.STREAM.DELETE.PLOYZ_INTENT" '' >/dev/null
as meshd stream "$config" "$machine" >/dev/null
kept=$(append one)
store_end
cp -a "$work/store" "$work/lagging"
store_start
within 30 linked
within 60 mirror_ends_at "$(append two)" || bail 'the mirror does not follow the store'
store_end
end_pid "$nats_pid"
rm -r "$work/store" && mv "$work/lagging" "$work/store"
store_start
local_start
ok 'the mirror is set back' within 60 mirror_ends_at "$kept"
isnt "$(stated_time "$machine")" "$(stated_time ployz)" 'and states another time than the store'

meshd_start
ok 'meshd finds the store good' within 30 status_says '$j->{ok}{store}{state}' '^good$'
unlike "$(cat "$work/meshd.log")" 'has lost entries' 'and has reported no loss'
done_testing
