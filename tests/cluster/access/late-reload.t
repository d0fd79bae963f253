#!/bin/sh
# test: long, 15 s; needs: clients
# A change of the operators waits for a restart of the bus that meshd has requested, also if the reload succeeds late.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh

engine_start || bail "$engine_reason"
# shellcheck disable=SC2119 # no options
cluster_start
server=$(pgrep -P "$dev_pid" -f '/nats\.conf') || bail 'cannot find the bus'

# The stopped supervisor neither reloads nor restarts the bus.
kill -STOP "$dev_pid"
start "$work/added" ployzctl --dir "$cluster_dir" operator add ada --namespaces shop --file "$work/ada.conf"
ok 'meshd requests a restart' within 30 test -e "$cluster_dir/run/restart/nats"
kill -HUP "$server"
happens 2 gone "$started"
ok 'the command does not end with the late reload' alive "$started"
kill -CONT "$dev_pid"
wait "$started"
is "$? $(grep -c 'not confirmed' "$work/added")" '0 0' 'the change is confirmed after the restart'
ok 'the next command finds the bus' ployzctl --context "$work/ada.conf" operator ls
done_testing
