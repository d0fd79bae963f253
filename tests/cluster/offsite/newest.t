#!/bin/sh
# test: long, 110 s; needs: offsite clients
# The steps for a lost volume lead to its newest copy, also after the store was restored or recovered, and the service
# runs after them. The copies with discarded writes are named as such.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

prints() { # prints REGEX ARGUMENT…
	prints_pattern=$1
	shift
	ctl "$@" >"$work/out" 2>&1 </dev/null
	grep -Eq -e "$prints_pattern" "$work/out"
}

# follows NAMESPACE: runs the commands of the first step for its volume, and answers their questions with yes.
follows() {
	prints 'is recorded, but' volume ls "$1" || wrong "volume ls: $(cat "$work/out")"
	grep 'is recorded, but' "$work/out" | sed 's/; or, .*//' | grep -o '`ployzctl [^`]*' | cut -d ' ' -f 2- >"$work/steps"
	while read -r step; do
		echo y | script -qec "ployzctl --dir $cluster_dir $step" /dev/null >"$work/out" 2>&1
		code=$?
		[ "$code" -eq 0 ] || [ "$code" -eq 7 ] || wrong "$step ends with $code: $(cat "$work/out")"
	done <"$work/steps"
	within 60 answers "$1.test" /health ready
}

starts() { # starts NAMESPACE MACHINES…: deploys it with each placement in turn.
	ns=$1
	shift
	for machines; do
		journal_manifest "$ns" "$machines" >"$work/$ns.yaml"
		journal_deploy "$ns" <"$work/$ns.yaml"
	done
	append "$ns.test" one
}

machines_start 4
gateway=$(address m2):80
starts shop m2 'm4, m2'
starts blog m2 'm4, m2'
starts tied m4 'm4, m3'
succeeds migrate shop/db --to m4 --yes
succeeds volume standby shop --on m2
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds backup "$work/store" --to "$(ployzctl backup key "$work/key" 2>/dev/null)"
append shop.test two
succeeds offsite backup --wait 1m
fault kill m1
cluster_dir=$lab/m4
within 120 ctl restore "$work/store" --key "$work/key" --yes >"$work/out" 2>&1 </dev/null ||
	bail "cannot restore the store: $(cat "$work/out")"
within 90 prints 'the last complete one is' status || wrong 'the backup is forgotten'
case_result 'a store from before the off-site backup learns of it' "$work/out"

succeeds machine rm --force m1 --yes
append blog.test two
append tied.test two
within 90 ctl migrate blog/db --to m4 --yes >"$work/out" 2>&1 || bail "$(cat "$work/out")"
succeeds volume standby tied --on m2
fault kill m4
cluster_dir=$lab/m2
within 120 ctl recover --yes >"$work/out" 2>&1 </dev/null || bail "cannot recover the store: $(cat "$work/out")"
within 60 prints 'to use the off-site backup of [^;]*`ployzctl offsite restore shop/data`; or, for older data' volume ls shop ||
	wrong "volume ls: $(cat "$work/out")"
for verb in 'ps shop' doctor; do
	# shellcheck disable=SC2086 # a list of words
	within 60 prints '`ployzctl failover m4`' $verb || wrong "$verb: $(cat "$work/out")"
done
within 60 prints 'volume shop/data returns .* from its off-site backup' risk m4 || wrong "risk: $(cat "$work/out")"
within 90 prints 'warning: volume shop/data has a newer copy' migrate shop/db --from-standby --dry-run || wrong 'no warning'
prints 'offsite restore shop/data' plan -f "$work/shop.yaml" || wrong "plan: $(cat "$work/out")"
case_result 'after `recover`, the backup precedes an older standby and an old copy' "$work/out"

follows shop
has_lines shop.test 'one two'
case_result 'the step for the backup brings its data back' "$work/out"

follows blog
has_lines blog.test 'one two'
case_result 'an old copy precedes an older backup, and the service runs after its steps' "$work/out"

follows tied
has_lines tied.test 'one two'
case_result 'so does a standby on a machine that the placement excludes' "$work/out"

succeeds volume snapshot blog --name before
append blog.test three
succeeds volume restore blog before --yes
within 30 prints 'writes that a restore has discarded' volume ls blog || wrong "volume ls: $(cat "$work/out")"
succeeds volume prune blog --yes
said 'replaced[^)]*\) it may have writes that no other copy has'
case_result 'the copy that a restore has replaced is not pruned without a warning' "$work/out"
done_testing
