#!/bin/sh
# test: long, 60 s
# Runs `make demo`, which checks its own results.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
run env -u KEEP DEMO_KEPT="$work/kept" tests/demo
exits 0 'the demo runs to its end'
like "$out" '^ *rehearsal of visits: failed' 'a rehearsal stops a release'
done_testing
