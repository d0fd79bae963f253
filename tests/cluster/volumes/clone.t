#!/bin/sh
# test: long, 45 s; needs: clients
# A copy of a running machine's disk stays out of the mesh. Other hardware alone stops nothing.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

explains() { # explains MACHINE
	! on "$1" doctor --json >"$work/out" 2>&1 && grep -q '"kind":"machine-cloned"' "$work/out"
}

has_no_engine() {
	! DOCKER_HOST=unix://$lab/m3/run/docker.sock docker version >/dev/null 2>&1
}

machines_start 3
gateway=$(address m1):80
succeeds machine rm m3 --force --yes
turn_off m3
journal_on shop m2
disk_save m2
within 60 is_healthy || wrong "the pause leaves a problem: $(cat "$work/out")"
disk_load m3 m2
turn_on m3
within 60 explains m3 || wrong "doctor on the copy: $(cat "$work/out")"
within 60 explains m2 || wrong "doctor on the original: $(cat "$work/out")"
has_no_engine || wrong 'the copy has started its engine'
append shop.test two
case_result 'the copy starts nothing, and doctor explains it on both' "$work/out"

turn_off m3
within 60 is_healthy || wrong "the problem stays: $(cat "$work/out")"
has_lines shop.test 'one two'
case_result 'the original has all writes, and the problem ends with the copy' "$work/out"

turn_off m2
echo replaced >"$lab/m2.hardware"
turn_on m2
within 90 answers shop.test /health ready
has_lines shop.test 'one two'
within 60 is_healthy || wrong "doctor: $(cat "$work/out")"
case_result 'a machine on other hardware runs if it finds no original' "$work/out"

done_testing
