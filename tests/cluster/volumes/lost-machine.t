#!/bin/sh
# test: long, 164 s; needs: clients
# `failover` brings back what a lost machine had, with one deploy for each namespace, and names what it leaves out.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# add_service NAMESPACE NAME KEYS: adds a service on m3 to the manifest.
add_service() {
	cat >>"$work/$1.yaml" <<-END
	  $2:
	    <<: {image: "$image", pull: never, stop_grace: 1s, $3}
	    placement: {machines: [m3]}
	END
}

# starts NAMESPACE: deploys it on m3, and then allows all machines.
starts() {
	journal_deploy "$1" <"$work/$1.yaml"
	sed -i /placement:/d "$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
	append "$1.test" one
}

has_failovers() { # has_failovers NAMESPACE COUNT
	count=$(ctl ns history "$1" | grep -cw failover)
	[ "$count" -eq "$2" ] || wrong "$1 has $count revisions of a failover instead of $2"
}

machines_start 3
gateway=$(address m1):80
for ns in shop blog wiki; do
	journal_manifest $ns m3 >"$work/$ns.yaml"
done
echo '    depends_on: [cache]' >>"$work/shop.yaml"
add_service shop cache 'command: [/bin/testsvc]'
add_service blog worker 'command: [/bin/testsvc]'
starts shop
starts blog
succeeds volume standby blog --on m2
append blog.test two
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
succeeds offsite backup
append shop.test two
succeeds volume standby shop --on m2
append shop.test lost
starts wiki

is_refused 6 'cannot fail over from machine m3: its meshd answers' failover m3 --yes
exits_with 1 failover nowhere --yes
case_result 'a machine that runs is refused' "$work/out"

turn_off m3
log=$(ctl events --json)
exits_with 1 failover m3 --dry-run
said 'left out wiki.test .*blog/data returns .* off-site backup.*shop/data returns on machine m2 from its standby'
exits_with 2 failover m3
[ "$(ctl events --json)" = "$log" ] || wrong 'the log has changed'
exits_with 1 doctor
said '`ployzctl failover m3`'
case_result 'doctor names the command, and nothing changes without consent' "$work/out"

exits_with 6 failover m3 --yes
said 'cannot bring everything back from machine m3.*wiki/db'
! grep -q 'clean-up pending' "$work/out" || wrong 'the containers of the lost machine are reported as an error'
has_lines shop.test 'one two'
has_lines blog.test 'one two'
has_failovers shop 1
has_failovers blog 1
has_failovers wiki 0
case_result 'the newest copies return with their replicas, and a volume without a copy is named' "$work/out"

append shop.test three
exits_with 6 failover m3 --yes
has_failovers shop 1
has_lines shop.test 'one two three'
case_result 'a repetition leaves what has returned' "$work/out"

turn_on m3
within 90 answers wiki.test /health ready
has_lines wiki.test one
has_lines shop.test 'one two three'
for ns in shop blog; do
	within 60 ctl deploy sweep $ns >"$work/out" 2>&1 || wrong "the sweep fails: $(cat "$work/out")"
done
succeeds volume standby shop --on m3
succeeds offsite backup
! reports volume-rewound || wrong 'the failover counts as a rewind'
case_result 'the machine returns with what was left out, and takes nothing back' "$work/out"

succeeds migrate shop/db --to m1 --yes
append shop.test four
succeeds volume standby shop --on m3
succeeds quorum set 1 --force
turn_off m1
cluster_dir=$lab/m2 gateway=$(address m2):80
exits_with 8 failover m1 --dry-run
succeeds failover m1 --yes
said 'begins with `recover`.*all services are back from machine m1'
has_lines shop.test 'one two three four'
has_lines blog.test 'one two'
succeeds failover m1 --yes
said 'no service is left on machine m1'
case_result 'without a quorum, the same command begins with recover' "$work/out"

done_testing
