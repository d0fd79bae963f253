#!/bin/sh
# test: long, 8 s
# Tests `ployzctl dev --machines 2 --engine podman`: the example runs on two machines, each with its own Podman.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/lib/lab.sh

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
greets() {             # greets MACHINE
	curl -s --max-time 10 -H 'Host: hello.localhost' "http://$(address "$1")/cgi-bin/index.cgi" | grep '^Greetings'
}

lab_start 2 --engine podman
ok "the example's image finds the engine of the first machine" env PLOYZ_DIR="$lab" examples/image
within 60 on m1 status
# Podman gives every image a registry's digest: a deploy would wait for that registry first.
ok 'it is copied to the other' on m1 image push ployz-hello:1
run on m1 deploy -f examples/hello.yaml
exits 0 'a deploy' || diag "$err"
for machine in $members; do
	like "$(on m1 ps)" " $machine  *ready " "$machine has instances"
	ok 'its gateway answers' within 20 greets "$machine"
done
is "$(grep "replacing the engine's network" "$work/lab.log")" '' 'each machine has its own network'
end_pid "$lab_pid" 100
like "$(tail -n 1 "$work/lab.log")" '^dev  *ended$' 'it ends in order'
done_testing
