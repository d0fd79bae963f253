#!/bin/sh
# test: gate, 5 s
# Tests attaching to a deploy of another machine through a leased that cannot follow the leases yet.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/leased.sh

export PLOYZ_FAILPOINT="$work/failpoints"
mkdir -p "$PLOYZ_FAILPOINT"
leased_world
machine_start m1
leased_start m1
relay_start m2
tell m2 'keep 0 CONSUMER\.(DURABLE\.)?CREATE\.KV_PLOYZ_LEASES'
leased_start m2 "$relay_url"

: >"$PLOYZ_FAILPOINT/shop.open"
ask_deploy m1 held ok:1 >"$work/out"
within 30 grep -q 'deploy held: failpoint: waiting before phase open' "$work/leased-m1.log" || bail 'it is not held'
like "$(ask m2 lease.list '{}')" 'cannot read the leases' 'a leased that cannot follow the leases'
like "$(record m2 held)" '"phase":"unknown"' 'does not know whether a deploy is executed'
within 30 grep -q 'cannot resolve the outcome of deploy held' "$work/leased-m2.log"
ok 'and cannot decide it while its lease is held' grep -q 'resolve the outcome of deploy held: another deploy holds the lease' \
	"$work/leased-m2.log"
unlike "$("$bus" "$bus_url" last PLOYZ_STATUS ployz.v1.status.deploy.shop.held)" '"phase":"failed"' 'it is not recorded as failed'
rm "$PLOYZ_FAILPOINT/shop.open"
ok 'and commits' within 30 ended m1 held done

# --- an entry of the namespace that cannot be decoded

: >"$PLOYZ_FAILPOINT/pay.open"
ask_deploy m1 unread ok:1 pay >"$work/out"
within 30 grep -q 'deploy unread: failpoint: waiting before phase open' "$work/leased-m1.log" || bail 'it is not held'
must "$bus" "$bus_url" append "$HEAD.pay" '{"revision":"one"}' any
like "$(record m2 unread)" "cannot resolve the outcome of deploy unread: entry [0-9]+ on $HEAD.pay cannot be decoded" \
	'an entry that cannot be decoded leaves the outcome unknown'
unlike "$("$bus" "$bus_url" last PLOYZ_STATUS ployz.v1.status.deploy.pay.unread)" '"phase":"failed"' \
	'and that deploy is not recorded as failed'

done_testing
