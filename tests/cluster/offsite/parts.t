#!/bin/sh
# test: long, 80 s; needs: offsite clients
# Tests on one machine that the parts of an off-site backup are independent: a volume that fails, an image that is
# uploaded once, and what the retention keeps of them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh

repository=$work/repository
recovery=$work/shop.recovery

by_hand() { # by_hand ARGUMENT…
	RESTIC_PASSWORD=$(jq -r .password "$recovery") restic --no-cache -r "$repository" "$@"
}

sets() { # sets OPTION…
	succeeds offsite set "$repository" --recovery-file "$recovery" "$@"
}

lacks() { # lacks REGEX: a backup is incomplete.
	ctl offsite backup >"$work/out" 2>&1
	[ $? -eq 6 ] || wrong "the backup does not end with 6: $(cat "$work/out")"
	said "$1"
}

backups_are() { # backups_are 'NUMBER:LOST-VOLUMES …'
	listed=$(ctl --json offsite ls | jq -r '"\(.backup):\(.lost | join(","))"' | xargs)
	[ "$listed" = "$1" ] || wrong "the backups are '$listed' instead of '$1'"
}

image_parts() {
	by_hand snapshots --json --tag shared:1 | jq -r '.[].id'
}

deploys() { # deploys MORE-MOUNTS MORE-VOLUMES [OPTION]
	{
		web_manifest shop 1 one
		echo "    mounts: [{volume: data, target: /data}$1]"
		echo "volumes: {data: {}$2}"
	} >"$work/shop.yaml"
	succeeds deploy -f "$work/shop.yaml" --yes ${3:+"$3"}
}

# shellcheck disable=SC2119 # it needs no option
cluster_with_images
deploys ', {volume: files, target: /files}' ', files: {}'
deploys '' '' --accept-hidden-data
files=$(ctl volume ls shop -o wide | awk '$1 == "shop/files" { print $NF }')

is_refused 2 'not a known value' offsite set "$repository" --images none
sets --keep last=1 --images own --cron '0 0 29 2 *' --zone Asia/Tokyo
sets --cron '5 0 29 2 *'
said 'keeps last=1 they leave out the images'
succeeds schedule show offsite
said '5 0 29 2 \* Asia/Tokyo'
case_result 'a changed --cron keeps the zone and the other settings' "$work/out"

succeeds offsite backup
part=$(image_parts)
succeeds offsite backup
said 'has shop \(2 volumes, 1 image\).*removed 1 backup'
[ "$(image_parts)" = "${part:-none}" ] || wrong 'the image has another part'
case_result 'an image is uploaded once, and outlasts its first backup' "$work/out"

rm "$(find "$repository/data" -type f -printf '%s %p\n' | sort -n | sed -n '$s/^[0-9]* //p')"
by_hand rebuild-index >"$work/out" 2>&1 || wrong 'restic rebuilds no index'
succeeds offsite backup
said 'the images of backup 2 are uploaded again'
succeeds offsite verify
case_result 'it is uploaded again after the repository has lost its data' "$work/out"

deep=$(engine_api GET "/volumes/$files" | jq -r .Mountpoint)
mkdir -p "$deep/$(printf '%0200d/' $(seq 21))"
lacks 'the path is longer.*has shop \(1 volume, 1 image\).*it lacks volume shop/files'
backups_are '3: 4:shop/files'
[ "$(ctl volume ls shop 2>&1 | grep -c ^shop/)" -eq 2 ] || wrong "a snapshot stays: $(ctl volume ls shop)"
case_result 'a volume that cannot be copied stops no other' "$work/out"

engine_api DELETE "/volumes/$files" >"$work/out"
lacks 'cannot back up volume shop/files on .*: it is missing'
backups_are '3: 5:shop/files'
succeeds offsite ls
said 'incomplete, lacks volume shop/files'
ctl volume show shop/files >"$work/out" 2>&1
said 'offsite restore shop'
case_result 'nor does one that is lost, and its last backup stays' "$work/out"

sets --keep last=1,monthly=6
succeeds schedule rm offsite
succeeds secret rm system/ployz-offsite --yes
sets --cron '0 0 29 2 *'
said 'keeps last=1,monthly=6 they leave out the images'
case_result 'the repository has the newest rules before the next backup' "$work/out"

succeeds ns rm shop --volumes --yes
deploys ', {volume: files, target: /files}' ', files: {}'
succeeds offsite backup
backups_are '3: 5:shop/files 6:'
case_result 'a deleted volume keeps its last backup beside a new one of its name' "$work/out"

done_testing
