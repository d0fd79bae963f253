#!/bin/sh
# test: long, 80 s; needs: clients
# Follows the next steps that are printed for a machine with snapshots and standbys, and for lost volumes. None of them
# leads to an empty volume.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

steps() { # steps REGEX: prints the arguments of the commands in the matching lines of the output.
	grep -E -e "$1" "$work/out" | grep -o '`ployzctl [^`]*' | cut -d ' ' -f 2-
}

follows() { # follows COMMAND: runs a printed command in $work, and answers its question with yes.
	(cd "$work" && echo y | script -qec "ployzctl --dir $cluster_dir $1" /dev/null) >"$work/followed" 2>&1
	code=$?
	tr -d '\r' <"$work/followed" >"$work/out"
	[ "$code" -eq 0 ] || [ "$code" -eq 7 ] || wrong "$1 ends with $code: $(cat "$work/out")"
}

# offers STEP ARGUMENT…: the output of the command has the step, and does not advise the removal of the volume.
offers() {
	offers_step=$1
	shift
	ctl "$@" >"$work/out" 2>&1 </dev/null
	grep -Eq -e "\`ployzctl $offers_step\`|^  ployzctl $offers_step\$" "$work/out" &&
		! grep -q 'volume rm [a-z/]* --on\|empty volume' "$work/out"
}

starts() { # starts NAMESPACE MACHINE MACHINES: deploys it on MACHINE, and then with the placement MACHINES.
	for machines in "$2" "$3"; do
		journal_manifest "$1" "$machines" >"$work/$1.yaml"
		journal_deploy "$1" <"$work/$1.yaml"
	done
	append "$1.test" "$1"
}

machines_start 3
gateway=$(address m1):80
starts blog m2 'm1, m2'
starts shop m3 'm1, m2, m3'

succeeds volume snapshot blog --name before
succeeds volume standby shop/data --on m2
ctl machine drain m2 --all --yes >"$work/out" 2>&1 </dev/null
[ $? -eq 1 ] || wrong 'the exit code of the drain is not 1'
said '1 snapshot and 1 standby stay'
steps 'stays on m2' >"$work/steps"
is_refused 2 'loses snapshot before of volume blog/data.*loses the standby of volume shop/data' machine rm m2
while read -r step <&8; do
	follows "$step"
done 8<"$work/steps"
archived=$(tar -xOf "$work/blog-data-before.tar" ./journal 2>&1 | xargs)
[ "$archived" = blog ] || wrong "the archive has '$archived', after $(cat "$work/steps")"
copies shop | grep -q '^m1/' || wrong 'the volume has no standby any more'
succeeds machine drain m2 --all --yes && said 'nothing stays'
case_result 'a machine is empty only without its snapshots and standbys, after the printed steps' "$work/out"

# The volume of blog goes to m3 and leaves an old copy on m1, where shop has its standby.
succeeds machine activate m2
journal_manifest blog 'm1, m3' >"$work/blog.yaml"
journal_deploy blog <"$work/blog.yaml"
append blog.test later
succeeds migrate blog/db --to m3 --yes
fault kill m3 >"$work/fault.out"
within 90 offers 'migrate shop/db --from-standby' volume ls shop || wrong "volume ls: $(cat "$work/out")"
offers 'migrate shop/db --from-standby' plan -f "$work/shop.yaml" || wrong "plan: $(cat "$work/out")"
offers 'failover m3' machine rm m3 --force --yes || wrong "machine rm: $(cat "$work/out")"
said 'shop/data returns on machine m1 from its standby'
members='m1 m2'
for verb in doctor 'ps shop' 'ns show shop'; do
	# shellcheck disable=SC2086 # a list of words
	offers 'failover m3' $verb || wrong "$verb does not offer the standby: $(cat "$work/out")"
done
# The volume of blog has the same step.
ctl doctor >"$work/out" 2>&1
grep -A 1 'volume shop/data.* lost' "$work/out" | grep -q '`ployzctl failover m3`' ||
	wrong "doctor has no failover for shop: $(cat "$work/out")"
for verb in 'volume ls shop' 'volume show shop/data' "plan -f $work/shop.yaml" \
	'restart shop/db' 'migrate shop/db --to m2 --yes' 'volume rm shop/data --on m3'; do
	# shellcheck disable=SC2086 # a list of words
	offers 'migrate shop/db --from-standby' $verb || wrong "$verb does not offer the standby: $(cat "$work/out")"
done
offers 'volume show shop/data' volume adopt shop/data --on m1 ||
	wrong "volume adopt does not refer to the ranking: $(cat "$work/out")"
ctl deploy -f "$work/shop.yaml" >"$work/out" 2>&1 </dev/null
follows "$(steps standby | head -n 1)"
within 60 answers shop.test /health ready
has_lines shop.test shop
case_result 'every message about a lost volume offers its standby, with a command that works' "$work/out"

succeeds volume rm blog/data --on m3 --yes
# Without a record, the list also has the step that deletes each copy, after the one that uses it.
succeeds volume ls blog
steps . | head -n 1 | grep -q '^volume adopt blog/data --on m1 ' || wrong "volume ls: $(cat "$work/out")"
for verb in 'ps blog' doctor; do
	# shellcheck disable=SC2086 # a list of words
	offers 'volume adopt blog/data --on m1 --from [a-z.0-9]*' $verb || wrong "$verb: $(cat "$work/out")"
done
follows "$(steps 'before a move or restore' | head -n 1)"
follows "$(steps 'to start service db' | head -n 1)"
within 60 answers blog.test /health ready
has_lines blog.test 'blog later'
case_result 'without a standby or a record, the steps lead to the newest of the old copies' "$work/out"
done_testing
