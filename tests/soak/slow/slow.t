#!/bin/sh
# test: soak, 930 s; needs: clients; alone: its machines must get the half of a core that each is allowed
# Runs the main commands on three slow machines: each has half a core, 200 ms for an fsync, and an engine that stalls for up
# to 8 s. Each of SEEDS is one round. TESTED names the directory with the programs of another build.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

[ -z "${TESTED-}" ] || PATH=$TESTED:$PATH
commands=0 failed=0 moved=0 stallers=

# --- slow machines

throttle() { # throttle MACHINE
	throttled=$(boot_pid "$1")
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
		echo '50000 100000' >"/sys/fs/cgroup$(sed -n 's,/init$,,; s/^0:://p' "/proc/$throttled/cgroup")/cpu.max"
		return
	fi
	group=/sys/fs/cgroup/cpu/${work##*/}-$1
	mkdir -p "$group" && echo 50000 >"$group/cpu.cfs_quota_us" || return
	for pid in $(pgrep --ns "$throttled" --nslist pid); do
		echo "$pid" >"$group/cgroup.procs" || gone "$pid" || return
	done 2>/dev/null
}

engine_pid() { # engine_pid MACHINE
	pgrep -f "dockerd --data-root=$lab/$1/"
}

slow_down() { # slow_down MACHINE
	within 60 engine_pid "$1" >/dev/null && throttle "$1" || bail "cannot throttle $1"
	start "$work/stall-$1" perl tests/soak/slow/stall.pl "$seed${1#m}" "$(engine_pid "$1")"
	stallers="$stallers $started"
}

end_stalls() {
	for pid in $stallers; do
		end_pid "$pid"
	done
	stallers=
}

# --- the judgement

replicas() {
	head_has site | cut -d ' ' -f 2 | xargs
}

# step NAME COMMAND…: the command succeeds, and the replicas of the site stay on their machines.
step() {
	name=$1
	shift
	commands=$((commands + 1)) since=$(centiseconds)
	"$@" >"$work/out" 2>&1 </dev/null
	if ! is "$?" 0 "seed $seed: $name, in $(seconds $(($(centiseconds) - since)))"; then
		failed=$((failed + 1))
		diag "$(cat "$work/out")"
	fi
	now=
	within 60 eval 'now=$(replicas) && [ -n "$now" ]' || bail 'cannot read the head'
	is "$now" "$places" '  no replica has moved' || moved=$((moved + 1))
	places=$now
}

# --- the commands

release() { # release VERSION
	journal_manifest site 'm1, m2' | sed '/^volumes:/d; /mounts:/d' >"$work/site.yaml"
	printf '    replicas: 2\n    env: {VERSION: "%s"}\n' "$1" >>"$work/site.yaml"
	ctl deploy -f "$work/site.yaml"
}

stores() {
	ctl quorum show | sed -n 's/^the store runs on \([m0-9, ]*[0-9]\).*/\1/p'
}

has_grown() {
	sleep 2 # the check uses the time of a slow machine
	[ "$(stores | wc -w)" -eq 3 ] && ! ctl --json lease ls | grep '"state":"held"' && ctl status
}

join_third() {
	turn_off m3
	rm -rf "${lab:?}/m3/etc" "$lab/m3/state"
	turn_on m3
	slow_down m3
	ctl machine invite --machine "$(stores | cut -c 1-2)" >"$work/invite" || return
	grep -v ' ' "$work/invite" >"$lab/m3/token"
	within 300 has_grown >"$work/growth" 2>&1 && return
	tail -n 20 "$work/growth" "$work/lab.log"
	return 1
}

round() {
	for member in $members; do
		slow_down "$member"
	done
	step 'a deploy' release "$seed"
	step 'a rollback' ctl rollback site
	home=$(others "$home" | cut -d ' ' -f 1)
	step 'a move' ctl migrate shop/db --to "$home" --yes
	step 'a backup' ctl offsite backup
	step 'machine rm' ctl machine rm m3 --force --yes
	step 'quorum replace' ctl quorum replace "$(stores)"
	step 'a join' join_third
	end_stalls
}

printf '#!/bin/sh\nexec "%s" "%s" 200 ployzctl "$@"\n' "$BUILD/tool/slow-disk" "$work/slow" >"$work/lab-program"
chmod 755 "$work/lab-program"
lab_program=$work/lab-program lab_store=''
machines_start 3
gateway=$(address m1):80 home=m1
journal_on shop m1
release 0 >"$work/out" 2>&1 || wrong "$(cat "$work/out")"
succeeds offsite set "$work/repository" --recovery-file "$work/recovery" --cron '0 0 29 2 *'
case_result 'the applications run' "$work/out"
places=$(replicas)
touch "$work/slow"
for seed in ${SEEDS:-1 2 3}; do
	round
done
rm "$work/slow"
has_lines shop.test one
case_result 'the volume has its data' "$work/out"
end_pid "$lab_pid"
for group in /sys/fs/cgroup/cpu/"${work##*/}"-m?; do
	[ ! -d "$group" ] || rmdir "$group"
done
echo "slow: commands=$commands failed=$failed moved=$moved"
done_testing
