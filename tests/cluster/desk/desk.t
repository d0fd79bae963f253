#!/bin/sh
# test: long, 1450 s; needs: offsite compose desk-image newest-docker
# `make check-desk`: ships good and broken releases of examples/desk to three machines with real container engines.
#
# The files in tests/cluster/desk/steps are sourced in the order of their names, and use the functions of tests/cluster/desk/desk.sh.
# STEPS='import heal' runs only the first one and these, and SHOW=1 prints the output of every release. The last line has
# the totals. The machines have the newest Docker, or this system's with TEST_DOCKER=system. tests/bench/desk limits the times
# that the steps report.
cd "$(dirname "$0")/../../.." || exit 1
export TEST_DOCKER="${TEST_DOCKER:-newest}"
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

need_machines
# The images are built before `apart`, because Debian's mirror is not reachable afterwards.
examples/desk/image --tar >/dev/null || bail 'cannot build the images'
apart tests/cluster/desk/desk.t
. tests/lib/lab.sh
. tests/cluster/desk/desk.sh

machines_start
for member in $members; do
	enlarge_mesh_buffers "$member" || bail "cannot enlarge the buffers of wireguard-go on $member"
done
diag "$(with_engine m1 docker info --format 'Docker {{.ServerVersion}} {{.DriverStatus}}{{range .ClientInfo.Plugins}} {{.Name}}{{end}}')"

steps_run tests/cluster/desk/steps

tasks_check 'at the end'
machines_end
echo "desk: releases=$releases broken=$broken committed_broken=$committed_broken failed_requests=$failed_requests" \
	"lost_tasks=$lost regressed=$regressed rolled_back=$rolled_back regressed_requests=$regressed_requests"
[ $((tap_failed + committed_broken + failed_requests + lost)) -eq 0 ]
