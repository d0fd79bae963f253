#!/bin/sh
# test: long, 28 s; needs: clients
# A service gets an empty volume in place of its data only with an option, and each printed way back works.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh

manifest() { # manifest VOLUME
	web_manifest shop 1 one
	echo "    mounts: [{volume: $1, target: /data}]"
	echo "volumes: {$1: {}}"
}

replies() { # replies ANSWER CODE ARGUMENTS: runs ployzctl on a terminal.
	echo "$1" | script -qec "ployzctl --dir $cluster_dir $3" /dev/null >"$work/typed" 2>&1
	code=$?
	tr -d '\r' <"$work/typed" >"$work/out"
	[ "$code" -eq "$2" ] || wrong "$3 ends with $code instead of $2: $(cat "$work/out")"
}

step() { # step VERB: prints the arguments of the command with this verb in the output.
	tr -s '\n ' ' ' <"$work/out" | grep -o "\`ployzctl $1 [^\`]*" | head -n 1 | cut -d ' ' -f 2-
}

# shellcheck disable=SC2119 # it needs no options
cluster_with_images
manifest data >"$work/shop.yaml"
manifest renamed >"$work/renamed.yaml"
succeeds deploy -f "$work/shop.yaml"
append shop.test a

is_refused 6 'without the data of volume' deploy -f "$work/renamed.yaml" --yes
said 'to deploy anyway, add --accept-hidden-data'
said 'gets the new volume renamed at /data, without the data of volume data'
has_lines shop.test a
succeeds deploy -f "$work/renamed.yaml" --accept-hidden-data
replies n 0 'rollback shop --to 1'
replies y 6 "deploy -f $work/renamed.yaml"
has_lines shop.test a
case_result 'a renamed volume: the deploy is refused, and the way back from an accepted one works' "$work/out"

succeeds volume rm shop/renamed --yes
is_refused 2 'shop/renamed has been deleted.* no off-site backup.*confirmation is required' rollback shop --to 2
replies n 1 'rollback shop --to 2'
has_lines shop.test a
replies y 0 'rollback shop --to 2'
succeeds rollback shop --to 1
case_result 'a rollback after volume rm needs a confirmation' "$work/out"

succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds offsite backup
succeeds ns rm shop --volumes --yes
is_refused 2 'shop/data has been deleted.* off-site backup of 2' rollback shop
target=$(sed -n 's/.*then repeat the rollback with --to //p' "$work/out")
replies y 0 "$(step 'offsite restore')"
succeeds rollback shop --to "$target"
has_lines shop.test a
case_result 'after ns rm --volumes, it names the backup, which has the data' "$work/out"

time=$(ctl --json offsite ls | jq -r .time)
succeeds ns rm shop --volumes --yes
succeeds offsite backup
succeeds rollback shop --yes
replies y 0 "$(step 'offsite restore' | sed "s/TIME/$time/")"
has_lines shop.test a
case_result 'an earlier backup is found too, also after --yes' "$work/out"
done_testing
