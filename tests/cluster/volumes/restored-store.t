#!/bin/sh
# test: long, 108 s; needs: clients
# Restores the store from a backup that precedes a failover. No deploy then continues on the old copy, and the printed
# steps lead to the newer one.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

misses_m2() {
	ctl volume ls 2>&1 | grep -q 'copies on machine m2'
}

has_m2() {
	! misses_m2
}

doctor_says() { # doctor_says REGEX
	ctl doctor 2>&1 | tr -s '\n ' ' ' | tee "$work/out" | grep -Eq -e "$1"
}

continues() { # continues NAMESPACE: adopts the newer copy, and deploys. The clean-up may stay pending.
	ctl volume adopt "$1/data" --on m3 >"$work/out" 2>&1 </dev/null
	said 'is now recorded on machine m3'
	ctl deploy -f "$work/$1.yaml" >"$work/out" 2>&1 </dev/null
	within 60 answers "$1.test" /health ready || wrong "$1 does not start"
	has_lines "$1.test" 'one two'
}

machines_start 3
gateway=$(address m3):80
for ns in away back; do
	for machines in m2 'm2, m3'; do
		journal_manifest $ns "$machines" >"$work/$ns.yaml"
		journal_deploy $ns <"$work/$ns.yaml"
	done
	append $ns.test one
	succeeds volume standby $ns/data --on m3
done
succeeds backup "$work/backup" --to "$(ployzctl backup key "$work/key" 2>/dev/null)"
fault kill m2
within 90 misses_m2 || bail 'm2 is not missed'
for ns in away back; do
	ctl migrate $ns/db --from-standby --yes >"$work/out" 2>&1 </dev/null
	append $ns.test two
done
# The newer copy is found even if it is not guarded.
ctl volume rm back/data standby --yes >"$work/out" 2>&1 </dev/null

fault kill m1
cluster_dir=$lab/m3
within 120 ctl restore "$work/backup" --key "$work/key" --yes >"$work/out" 2>&1 </dev/null ||
	bail "cannot restore the store: $(cat "$work/out")"
within 90 doctor_says 'away/data is recorded on machine m2, but machine m3 has a newer copy' || wrong 'doctor is silent'
case_result 'doctor names the newer copy' "$work/out"

continues away
case_result 'the newer copy is adopted while the old machine is off' "$work/out"

within 30 fault start m2
within 120 has_m2 || bail 'm2 does not return'
ctl deploy -f "$work/back.yaml" >"$work/out" 2>&1 </dev/null
[ $? -eq 6 ] || wrong 'the deploy is not refused'
said 'machine m3 has a newer copy.*volume adopt back/data --on m3'
ctl volume ls back >"$work/out" 2>&1
said 'volume adopt back/data --on m3'
continues back
has_lines away.test 'one two'
case_result 'no deploy uses the old copy when its machine is back' "$work/out"
done_testing
