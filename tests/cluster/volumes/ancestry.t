#!/bin/sh
# test: long, 148 s; needs: clients
# Checks that a standby belongs to one volume, has the images that a failover needs, and is replaced only by its
# descendants; and which snapshots of deploys are used and kept.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

deploys() { # deploys NAMESPACE MACHINES [SED SCRIPT]
	journal_manifest "$1" "$2" | sed "${3-}" >"$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
}

doctor_says() { # doctor_says REGEX
	ctl doctor 2>&1 | sed '/^note: .* nor an off-site backup$/,+1d' | tr -s '\n ' ' ' | tee "$work/out" | grep -Eq -e "$1"
}

is_noticed() { # is_noticed MACHINE
	ctl volume ls 2>&1 | grep -q "copies on machine $1"
}

dies() { # dies MACHINE
	fault kill "$1"
	within 90 is_noticed "$1" || bail "$1 is not missed"
}

returns() { # returns MACHINE
	within 30 fault start "$1"
	within 120 all_answer || bail "$1 does not return: $(cat "$work/answer")"
}

follows() { # follows REGEX: runs the printed command that matches.
	# shellcheck disable=SC2046 # the words of the command
	succeeds $(tr -s '\n ' ' ' <"$work/out" | grep -Eo -e "$1" | head -n 1) --yes
}

snapshots() { # snapshots NAMESPACE: prints the machine of each.
	ctl volume ls "$1" 2>&1 | awk '$3 == "snapshot" { print $2 }' | sort | xargs
}

machines_start 3
gateway=$(address m1):80

version() { # version N: prints a sed script for a manifest with snapshots.
	printf '%s\n' "s/perm: \"0750\"/&, snapshot: before-deploy, keep_snapshots: 2/; s/restart: always/&\n    env: {V: '$1'}/"
}
deploys kept m2 "$(version 1)"
deploys kept 'm2, m3' "$(version 2)"
append kept.test one
deploys kept 'm2, m3' "$(version 3)"
succeeds migrate kept/db --to m3 --yes
deploys kept 'm2, m3' "$(version 4)"
[ "$(snapshots kept)" = 'm2 m3' ] || wrong "the snapshots are on $(snapshots kept)"
deploys kept 'm2, m3' "$(version 5)"
[ "$(snapshots kept)" = 'm3 m3' ] || wrong "the snapshots are on $(snapshots kept)"
case_result 'keep_snapshots also counts the snapshots on former machines'

journal_manifest kept 'm2, m3' | sed "$(version 6); s|pull: never|&\n    pre_deploy: {command: [/bin/false]}|" >"$work/bad.yaml"
! ctl deploy -f "$work/bad.yaml" >"$work/out" 2>&1 </dev/null || wrong 'the deploy succeeds'
append kept.test two
deploys kept 'm2, m3'
is_refused 1 'has left no snapshot' rollback kept --with-data --yes
said 'a deploy that failed.*volume restore kept revision-'
has_lines kept.test 'one two'
succeeds ns rm kept --volumes --yes
case_result 'rollback --with-data does not take the snapshot of a failed deploy' "$work/out"

deploys pair m2 's/^volumes: {/&files: {}, /; s/mounts: \[/&{volume: files, target: \/files}, /'
succeeds volume standby pair/files --on m1
said 'needs standbys of volumes .* run `ployzctl volume standby pair --on m1`'
succeeds volume standby pair/data --on m1
ctl volume restore pair standby >"$work/out" 2>&1 </dev/null
said 'warning: the copies of volumes data and files are of different instants'
succeeds volume standby pair --on m1
ctl volume restore pair standby >"$work/out" 2>&1 </dev/null
! grep -q 'different instants' "$work/out" || wrong 'standbys of one instant get a warning'
succeeds ns rm pair --volumes --yes
case_result 'standbys of different instants get a warning' "$work/out"

for ns in shop again; do
	deploys $ns m2
	deploys $ns 'm1, m2, m3'
	append $ns.test one
done
succeeds volume standby shop/data --on m1
append shop.test two
succeeds volume standby shop/data --on m3
succeeds volume standby again/data --on m3
dies m3
within 60 doctor_says 'the standby of volume shop/data cannot be used: machine m3' || wrong 'doctor is silent'
case_result 'doctor reports a standby whose machine is down, although another one is left' "$work/out"

ctl ns rm again --volumes --yes >"$work/out" 2>&1 </dev/null
deploys again m2
deploys again 'm1, m2, m3'
append again.test new
DOCKER_HOST=unix://$lab/m2/run/docker.sock engine_image journal:2 || bail 'm2 takes no image'
deploys shop 'm1, m2, m3' 's/journal:1/journal:2/'
grep -q 'cannot copy the image of service db to the standby on machine m3' "$spaces/shop/deploy.out" ||
	wrong "the deploy does not warn: $(cat "$spaces/shop/deploy.out")"
returns m3
within 60 doctor_says 'machine m3 has a standby of volume shop/data, but not the image' || wrong 'doctor is silent'
said 'a standby of volume again/data on machine m3 is of an earlier volume'
! grep -q 'machine m1 has a standby' "$work/out" || wrong 'the deploy has not brought the image to m1'
case_result 'doctor reports a standby that lacks its image, and one of a removed volume' "$work/out"

is_refused 6 'is of an earlier volume' volume restore again/data standby --yes
succeeds volume standby again/data --on m3
[ "$(copies again | grep -c ^m3/)" -eq 2 ] || wrong "the refresh leaves $(copies again | xargs)"
doctor_says 'again/data'
follows 'volume restore again/data standby --generation [0-9]+'
has_lines again.test one
! doctor_says 'again/data' || wrong 'doctor still reports the restored standby'
case_result 'a refresh keeps the standby of a removed volume, and only its generation restores it' "$work/out"

succeeds image prune --yes
dies m2
dies m3
is_refused 6 'no majority without machine m3' migrate shop/db --from-standby --yes
said '`ployzctl machine rm --force m2`'
succeeds machine rm --force m2 --yes
case_result 'one report of two permits no failover, and the refusal has a way on' "$work/out"

succeeds migrate shop/db --from-standby --yes
said 'warning: machine m3 does not answer, and may have a newer standby'
has_lines shop.test one
case_result 'a failover has the image of the last deploy, and names a silent machine' "$work/out"

returns_alone() {
	! ctl volume ls 2>&1 | grep -q 'copies on machine m3'
}
within 30 fault start m3
within 120 returns_alone || bail 'm3 does not return'
for _ in 1 2; do
	ctl volume standby shop/data --on m3 >"$work/out" 2>&1 </dev/null
	said 'machine m3 has a standby|cannot remove'
done
ctl volume prune shop --yes >"$work/out" 2>&1 </dev/null
said 'not pruned: a standby of volume shop/data on machine m3 has writes that the volume has lost'
[ "$(copies shop | grep -c ^m3/)" -eq 2 ] || wrong "the refreshes leave $(copies shop | xargs)"
grep -qs two "$(volumes_dir m3)"/ployz.shop.data.*/_data/journal || wrong 'the lost write is deleted'
case_result 'the newer standby that a failover has missed survives refreshes and prune' "$work/out"
done_testing
