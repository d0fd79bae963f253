#!/bin/sh
# test: long, 23 s; needs: clients package
# Each verb of tests/hosts/lab/lab has the effect that it names.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

! reason=$(lab_obstacle) || skip_all "$reason"
export LAB_DIR="$LAB_TMPDIR/${work##*/}-lab"
PATH=$PWD/tests/hosts/lab:$PATH
# The package is a need of this test. `lab up` must not make it again while other tests use it.
export MAKELEVEL=1
at_end 'lab down'

# echoes COUNT: prints the round trip of each answer from m2 to m1, in milliseconds.
echoes() {
	lab enter m1 busybox ping -c "$1" -i 0.01 -W 2 m2 | sed -n 's/.*time=\([0-9]*\).*/\1/p'
}

run lab enter m1
like "$code $err" '^1 .*cannot find a lab' 'without a lab, enter is refused'
ok 'up' lab up 2 podman || bail 'there is no lab'
run lab up 1
like "$code $err" '^1 .*exists' 'a second lab is refused'
like "$(lab enter m2 cat /etc/debian_version)" "^$LAB_RELEASE\\." "the machines run Debian $LAB_RELEASE"
ok 'they have the package, and reach each other by ssh' lab enter m1 ssh -n m2 ployzctl version
run lab enter m1 sh -c 'exit 7'
exits 7 "enter has the command's exit code"
for wrong in 'cut m1 m3' 'cut m1 m1' 'loss m1 m2 101' 'delay m1 m2 long'; do
	# shellcheck disable=SC2086 # its words
	run lab $wrong
	exits 1 "$wrong is refused"
done

lab loss m1 m2 30
answers=$(echoes 100 | grep -c '')
ok "loss of 30 % in each direction: $answers of 100 answers" test "$answers" -ge 20 -a "$answers" -le 80
lab cut m1 m2
is "$(echoes 3)" '' 'cut: no answer'
lab heal
lab enter m1 ip neighbour flush all
is "$(echoes 20 | grep -c '')" 20 'heal: every answer'
lab delay m1 m2 100
ok 'delay of 100 ms: a round trip takes 200 ms' test "$(echoes 1)" -ge 200
lab heal

lab enter m2 touch /run/volatile /root/stored
ok 'reboot' lab reboot m2
ok 'keeps only the disk' lab enter m2 test -e /root/stored -a ! -e /run/volatile
ok 'kill' lab kill m2
run lab enter m2 true
like "$err" 'it is off' 'the machine is off'
ok 'reboot switches it on' lab reboot m2
isnt "$(echoes 3)" '' 'and connects it'

lab=$LAB_DIR
lab_count_events
processes="$(lab_pid switch) $(lab_pid m1/init) $(lab_pid m2/init)"
ok 'down' lab down
for process in $processes; do
	ok "process $process has ended" gone "$process"
done
ok 'no file or mount is left' test ! -e "$LAB_DIR"
done_testing
