#!/bin/sh
# test: long, 60 s; needs: clients package
# A change of the operators waits for a bus that does not reload and restarts slowly, so the next command works.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

# override UNIT SETTING…
override() {
	directory=/run/systemd/system/$1.d
	shift
	on m1 sh -c 'mkdir -p "$0" && printf "%s\n" "[Service]" "$@" >"$0/test.conf" && systemctl daemon-reload' "$directory" "$@" ||
		bail "cannot write into $directory"
}

lab_begin
lab_machine m1
lab_install m1
on m1 ployzctl init test >"$work/out" 2>&1 || bail "$(cat "$work/out")"
override ployz-reload@nats.service ExecStart= ExecStart=/bin/true
override ployz-nats.service RestartSec=15

run on m1 ployzctl operator add reader --read-only --file /root/reader.conf
exits 0 'an operator is added'
is "$(on m1 systemctl show -P NRestarts ployz-nats)" 1 'the bus was restarted for it'
unlike "$err" 'not confirmed' 'the command has waited for the bus'
ok 'the new operator reads the leases at once' on m1 ployzctl --context /root/reader.conf lease ls
done_testing
