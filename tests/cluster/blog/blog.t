#!/bin/sh
# test: long, 900 s; needs: compose blog-image
# `make check-blog`: runs examples/blog on three machines with real container engines.
#
# The files in tests/cluster/blog/steps are sourced in the order of their names, and use the functions of tests/cluster/blog/blog.sh.
# The last line has the number of steps, of those in which a check has failed, and of the acknowledged posts and uploads
# that were missing later. tests/bench/blog limits the time for which requests are held.
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/application.sh

need_machines
# The images are built before `apart`, because Debian's mirror is not reachable afterwards.
examples/blog/image --tar >/dev/null || bail 'cannot build the images'
apart tests/cluster/blog/blog.t
. tests/lib/lab.sh
. tests/cluster/blog/blog.sh

machines_start

steps_run tests/cluster/blog/steps

machines_end
echo "blog: steps=$steps failed=$failed_steps lost=$lost"
[ $((tap_failed + lost)) -eq 0 ]
