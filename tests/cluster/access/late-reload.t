#!/bin/sh
# test: long, 40 s; needs: clients
# A change of the operators, or a restore, waits for a restart of the bus that meshd has requested, also if the reload succeeds late.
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

ok_or_bail 'a backup has that operator' ctl backup "$work/backup" --to "$(ployzctl backup key "$work/key" 2>/dev/null)"
end_pid "$dev_pid" 60
rm -r "$cluster_dir"
# shellcheck disable=SC2119 # no options
cluster_start
# meshd cannot write the configuration, so the bus does not get the operator.
mount --bind -o ro "$cluster_dir/run/nats.conf" "$cluster_dir/run/nats.conf" || bail 'cannot protect the configuration'
run ctl restore "$work/backup" --key "$work/key" --yes
umount "$cluster_dir/run/nats.conf"
exits 0 'a new machine restores the backup'
like "$err" 'has not confirmed the restored operators' '  and waits for its bus'
done_testing
