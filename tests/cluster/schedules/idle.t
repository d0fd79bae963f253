#!/bin/sh
# test: long, 99 s; needs: clients
# An idle timerd does not wake, and still learns of a schedule after a fault of the store has ended its subscriptions.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/lab.sh

# Longer than every period of a follower of the store.
QUIET_S=40

signal() { # signal NAME MACHINE PROGRAM
	inside "$2" kill "-$1" "$(cat "$lab/$2/run/$3.pid")"
}
switches() { # Prints how often the event loop of m2's timerd has slept.
	inside m2 grep '^voluntary_ctxt_switches' "/proc/$(cat "$lab/m2/run/timerd.pid")/status"
}
sleeps_through() {
	before=$(switches) && sleep "$QUIET_S" && [ "$(switches)" = "$before" ]
}
has_run() {
	on m2 --json schedule show soon | grep -q '"outcome":"succeeded"'
}

lab_start 2 --engine fake
ok 'a schedule that is due in hours' ctl schedule add later --cron "0 $((($(date -u +%-H) + 12) % 24)) * * *" -- heal
ok "timerd does not wake for $QUIET_S s" within 130 sleeps_through

# The subscriptions of m2 end with the store, and its leased can report that only after the schedule was added.
signal STOP m2 leased
signal KILL m1 store
ok 'a schedule is added on m1 after the store has restarted' within 90 ctl schedule add soon --every 20s -- image prune --yes
signal STOP m1 timerd
signal CONT m2 leased
ok 'm2 runs it, while the timerd of m1 is stopped' within 90 has_run
signal CONT m1 timerd
done_testing
