#!/bin/sh
# test: long, 15 s
# A simulated machine of tests/bench/fleet has the subscriptions and consumers of a real one.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh

need_nats oldest
run env FLEET=4 COMPARE_ONLY=yes tests/bench/fleet
exits 0 'both machines have the same subscriptions'
like "$out" 'has 45 subscriptions and 13 consumers' 'their number has not grown; each one adds to the load of the stores'
like "$out" 'gets 14 subscriptions of each other machine, and 0 for' 'nor has the number of those that reach all machines'
done_testing
