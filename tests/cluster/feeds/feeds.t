#!/bin/sh
# test: long, 1006 s; needs: compose feeds-image package
# `make check-real`: runs examples/feeds on three machines with real container engines.
#
# The files in tests/cluster/feeds/steps are sourced in the order of their names, and use the functions of tests/cluster/feeds/feeds.sh.
# The last line has the totals. The exit status is 0 only if every step has run and no check has failed.
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

DEPLOYS_MIN=25

need_machines
# The image is built before `apart`, because Debian's mirror is not reachable afterwards.
image_tar=$(examples/feeds/image --tar) || bail 'cannot build the image'
apart tests/cluster/feeds/feeds.t
. tests/lib/lab.sh
. tests/cluster/feeds/feeds.sh

machines_start

for step in tests/cluster/feeds/steps/*.sh; do
	echo "# ${step##*/}"
	# shellcheck source=/dev/null
	. "$step"
done

rows_check 'at the end'
ok "at least $DEPLOYS_MIN deploys have run" test "$deploys" -ge $DEPLOYS_MIN
machines_end
echo "real: deploys=$deploys failed_deploys=$failed_deploys requests=$requests failed_requests=$failed_requests" \
	"rows=$rows lost=$lost"
[ $((tap_failed + failed_deploys + failed_requests + lost)) -eq 0 ]
