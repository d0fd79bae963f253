#!/bin/sh
# test: long, 60 s
# Runs `make demo`, which checks its own results. tests/bench/demo limits its time.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
began=$(uptime_s)
run env -u KEEP DEMO_KEPT="$work/kept" tests/demo
echo "# figure demo_s=$(($(uptime_s) - began))"
exits 0 'the demo runs to its end'
like "$out" '^ *rehearsal of visits: failed' 'a rehearsal stops a release'
done_testing
