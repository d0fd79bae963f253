#!/bin/sh
# test: long, 60 s; needs: clients
# Continues a service on its standby after its machine has lost power, and starts that machine again.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

doctor_offers() {
	ctl doctor >"$work/out" 2>&1
	grep -q '`ployzctl failover m2`' "$work/out"
}

is_kept() {
	ctl volume ls shop | grep -q ' m2 .*unrecorded'
}

disks_make m2
disks_make m3
machines_start 3
gateway=$(address m1):80
for machines in m2 'm2, m3'; do
	journal_manifest shop "$machines" >"$work/shop.yaml"
	journal_deploy shop <"$work/shop.yaml"
done
append shop.test one
is_refused 6 'the volume itself is on machine m2' volume standby shop/data --on m2
succeeds --json volume standby shop/data --on m3
! grep -q has_basis "$work/out" || wrong "the first copy has a basis: $(cat "$work/out")"
append shop.test two
succeeds --json volume standby shop/data --on m3 && said '"has_basis": ?true'
[ "$(copies shop | grep -c ^m3/)" -eq 1 ] || wrong "the refresh leaves $(copies shop | xargs)"
succeeds status -v && said 'standby of volume shop/data: on machine m3, taken [0-9.]+ m?s ago'
case_result 'a standby is made and refreshed, and status shows its age' "$work/out"

append shop.test three
is_refused 6 'machine m2 answers' migrate shop/db --from-standby --yes
disk_fill m3
is_refused 6 'm3.*free' volume standby shop/data --on m3
is_refused 6 'm3.*(free|is full)' branch shop staging --to m3 --yes
disk_free m3
case_result 'a machine that answers is not given up, and a full disk gets no copy' "$work/out"

power_cut m2
within 30 fault start m2
within 90 answers shop.test /health ready
has_lines shop.test 'one two three'
case_result 'a volume with a standby starts again after a power cut'

power_cut m2
power_cut m3
within 30 fault start m3
within 90 doctor_offers || wrong 'doctor does not offer the standby'
# shellcheck disable=SC2046 # the words of the printed command
set -- $(grep -o 'failover m[0-9]' "$work/out" | head -n 1)
is_refused 2 'shop/data returns on machine m3 from its standby, which is [0-9].* old' "$@"
ctl "$@" --yes >"$work/out" 2>&1 </dev/null
code=$?
[ "$code" -eq 0 ] || [ "$code" -eq 7 ] || wrong "$* ends with $code"
append shop.test four
has_lines shop.test 'one two four'
case_result 'the service continues on the standby, by the command that doctor prints' "$work/out"

# Without the store, m2 cannot know what has happened.
cp "$spaces/shop/running" "$work/running"
fault cut m2
within 30 fault start m2
within 60 engine_has m2
! happens 10 sh -c '! cmp -s "$1" "$2"' sh "$work/running" "$spaces/shop/running" || wrong 'the old copy starts'
fault heal
within 120 all_answer || bail "m2 does not return: $(cat "$work/answer")"
succeeds deploy sweep shop
cmp -s "$work/running" "$spaces/shop/running" || wrong 'the old copy starts'
[ ! -s "$spaces/shop/violations" ] || wrong "$(cat "$spaces/shop/violations")"
has_lines shop.test 'one two four'
within 30 is_kept || wrong "the old copy is not listed: $(ctl volume ls shop 2>&1)"
grep -q three "$(data_dir m2/ployz.shop.data)/journal" || wrong 'the old copy has lost its last writes'
case_result 'the old machine returns, and its copy is kept but never starts' "$work/out"

ctl doctor >"$work/out" 2>&1
said 'shop/data no longer has a standby'
for deleted in 'the used standby' nothing; do
	succeeds volume prune shop --yes
	ctl doctor 2>&1 | grep -q 'shop/data no longer has a standby' || wrong "doctor is silent after a prune of $deleted"
done
DOCKER_HOST=unix://$lab/m3/run/docker.sock
engine_api GET "/containers/$(engine_containers ployz.namespace=shop)/json" | grep -q '"RestartPolicy":{"Name":"\(no\)\?"' ||
	wrong 'the engine would start the new copy at boot'
succeeds volume standby shop/data --on m2
within 30 ctl doctor || wrong "$(ctl doctor 2>&1)"
succeeds volume rm shop/data standby --yes
within 30 ctl doctor || wrong "$(ctl doctor 2>&1)"
case_result 'doctor asks for a new standby, until there is one or none is wanted' "$work/out"
done_testing
