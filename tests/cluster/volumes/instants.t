#!/bin/sh
# test: long, 120 s; needs: clients
# The freeze of a tracked volume is short whatever happens to its job, and a missed write is found and reported.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

unset http_proxy https_proxy HTTPS_PROXY all_proxy ALL_PROXY

# --- the processes of m1

of_m1() { # of_m1 PGREP-OPTION…
	pgrep --ns "$(boot_pid m1)" --nslist pid "$@"
}

# Prints the working process of the job that has the volume's image mapped, and waits for agentd.
waiting_job() {
	for supervisor in $(of_m1 -x ployz-volume); do
		for job in $(pgrep -P "$supervisor"); do
			grep -q 'state/volume/#.*(deleted)' "/proc/$job/maps" && grep -q poll "/proc/$job/wchan" && echo "$job" && return
		done
	done 2>/dev/null
	return 1
}

# stalls ARGUMENT…: starts ployzctl, whose job stops just before its freeze. The engine of m1 is stopped too.
stalls() {
	touch "$PLOYZ_FAILPOINT/shop.freeze"
	ctl_start "$work/out" "$@"
	within 60 held freeze "$work/out" || wrong 'the command does not reach the freeze'
	engine=$(of_m1 -x dockerd)
	kill -STOP "$engine"
	rm "$PLOYZ_FAILPOINT/shop.freeze"
	within 30 waiting_job && job=$(until waiting_job; do :; done) && kill -STOP "$job" || wrong 'no job waits for the freeze'
}

# Prints the milliseconds of each pause since $began.
pauses() {
	engine_api GET /events -G -d "since=$began" -d "until=$(date +%s.%N)" --data-urlencode 'filters={"event":["pause","unpause"]}' |
		jq -rs 'range(1; length; 2) as $i | (.[$i].timeNano - .[$i - 1].timeNano) / 1e6 | floor'
}

has_paused() {
	[ -n "$(pauses)" ]
}

stop_at_pause() { # stop_at_pause PID
	engine_api GET /events --no-buffer -G -d "since=$began" --data-urlencode 'filters={"event":["pause"]}' |
		{ read -r _ && kill -STOP "$1" && echo stopped; }
}

ends_well() {
	within 90 ctl_ended "$work/out" && [ "$(ctl_code "$work/out")" -eq 0 ] || wrong "the command fails: $(cat "$work/out")"
}

# A stopped agentd cannot thaw. Fails, and lets the snapshot end, if the watchdog has been faster than the signal.
stops_agentd_in_freeze() {
	stalls volume snapshot shop --name never
	agentd=$(of_m1 -x agentd)
	began=$(date +%s.%N)
	start "$work/stopper" stop_at_pause "$agentd"
	kill -CONT "$engine"
	within 30 grep -q stopped "$work/stopper" || wrong 'the container is not frozen'
	has_paused || return 0
	kill -CONT "$agentd" "$job"
	ends_well
	succeeds volume rm shop/data never --yes
	return 1
}

has_new_agentd() { # has_new_agentd MACHINE PID
	[ "$(cat "$lab/$1/run/agentd.pid")" != "$2" ] && on "$1" volume ls && ! is_unlisted "$1"
}

restart_agentd() { # restart_agentd MACHINE
	old_pid=$(cat "$lab/$1/run/agentd.pid")
	inside "$1" kill "$old_pid"
	within 60 has_new_agentd "$1" "$old_pid" || wrong "the agentd of $1 does not return"
}

# --- planted misses

# Gives block 100 of the first file another sum in each listing of m1, as if its write had been missed.
plant_in_sums() {
	for sums in "$lab"/m1/state/volume/*.blocks; do
		printf wrong | dd of="$sums" bs=1 seek=$((8 + (120 << 24) + 100 * 24 + 8)) conv=notrunc status=none
	done
}

refresh_reports() {
	refreshes shop m2
	reports tracker-missed
}

follows_step() {
	step=$(jq -r '.. | select(.kind? == "tracker-missed") | .next' "$work/out" | sed -n '1s/^run `\([^`]*\)`.*/\1/p')
	# shellcheck disable=SC2086 # the words of the printed command
	inside "$1" ${step:?doctor prints no command} || wrong 'the step fails'
	within 60 is_healthy || wrong "the problem stays: $(cat "$work/out")"
}

disks_make m1
machines_start 2
gateway=$(address m1):80
DOCKER_HOST=unix://$lab/m1/run/docker.sock
host=$(address m1 | sed 's/[0-9]*$/254/'):8099
start "$work/listener.log" tests/lib/listener "$host" "$work/requests"
large_on shop m1 40
succeeds protect --yes --every 1h --webhook "http://$host/hook"
changes_and_refreshes shop m2 2
dd if=/dev/urandom of="$(live_dir shop)/ballast" bs=8K count=1 seek=1000 conv=notrunc status=none
uncache "$(live_dir shop)"
before=$(disk_mb m1 read)
succeeds volume standby shop
[ $(($(disk_mb m1 read) - before)) -le 1 ] || wrong 'the refresh reads more than the changed blocks'
refreshes shop m2
succeeds protect --dry-run -v
said 'with a pause of [0-9]+ ms; a copy reads only the changed blocks'
case_result 'a refresh reads only the changed blocks, and protect says so' "$work/out"

began=$(date +%s.%N)
stalls volume snapshot shop --name late
kill -CONT "$engine"
within 30 has_paused || wrong 'the writer is not thawed while its job stalls'
append shop.test between
kill -CONT "$job"
ends_well
said 'a freeze of 1[0-9][0-9] ms has not captured the last writes; repeating it'
diag "pauses of $(pauses | xargs) ms"
grep -q between "$(data_dir "$(listed shop snapshot)")/journal" || wrong 'the snapshot is of the first freeze'
succeeds volume rm shop/data late --yes
case_result 'the watchdog thaws the writers of a job that stalls, and the next freeze makes the copy' "$work/out"

! ctl volume snapshot shop --name never --max-pause 1ms >"$work/out" 2>&1 </dev/null || wrong 'a copy is made within 1 ms'
said 'the limit is 1 ms; shorter freezes of [0-9]+ ms in all have not sufficed'
case_result 'a refusal reports the freezes before it' "$work/out"

stops_agentd_in_freeze || stops_agentd_in_freeze || stops_agentd_in_freeze || wrong 'the container is thawed before the kill'
# shellcheck disable=SC2046 # a list of pids
kill -KILL "$agentd" $(of_m1 -x ployz-volume)
within 30 has_paused || wrong 'the container stays frozen'
append shop.test after
within 90 ctl_ended "$work/out" || wrong 'the command does not end'
within 60 is_healthy || wrong "$(cat "$work/out")"
changes_and_refreshes shop m2 3
case_result 'the writers are thawed after SIGKILL of agentd and ployz-volume together' "$work/out"

for member in m1 m2; do
	sed -i '1a audit-interval = 1s' "$lab/$member/etc/ployz.conf"
	restart_agentd $member
done
changes_and_refreshes shop m2 5
is_healthy || wrong "a clean audit is a problem: $(cat "$work/out")"
plant_in_sums
within 90 refresh_reports || wrong 'the audit finds no miss'
said 'a change of ./ballast in volume shop/data; the standbys, .* since 20[0-9:T.Z-]+ may be damaged.*`max_pause: 1m`'
within 90 grep -q '"kind":"tracker-missed"' "$work/requests" || wrong 'no alert is sent'
changes_and_refreshes shop m2 1
exits_with 1 doctor -v
said 'a copy reads each changed file, because the tracker of its machine has missed a write'
restart_agentd m1
within 30 reports tracker-missed || wrong 'a restart ends the problem'
follows_step m1
changes_and_refreshes shop m2 3
succeeds protect --dry-run -v
said 'a copy reads only the changed blocks'
case_result 'a miss that an audit finds turns the tracker off, until the printed step' "$work/out"

# moves TO [COMMAND]: the table changes after its first reading, and COMMAND runs when the original has been sent.
moves() {
	original=$(live shop)
	touch "$PLOYZ_FAILPOINT/shop.seal" "$PLOYZ_FAILPOINT/shop.start"
	ctl_start "$work/out" migrate shop/db --to "$1" --yes
	within 60 held seal "$work/out" && change_page shop && rm "$PLOYZ_FAILPOINT/shop.seal"
	within 60 held start "$work/out" && ${2:-:} && rm "$PLOYZ_FAILPOINT/shop.start"
	ends_well
}

plant_in_original() {
	touch -r "$(data_dir "$original")/table" "$work/times"
	printf wrong | dd of="$(data_dir "$original")/table" conv=notrunc status=none
	touch -r "$work/times" "$(data_dir "$original")/table"
}

is_pruned() {
	ctl volume prune shop --yes >"$work/out" 2>&1 </dev/null && ! copies shop | grep -qx "$original"
}

succeeds protect --off --yes
moves m2
within 30 is_pruned || wrong "the original stays: $(cat "$work/out")"
grep -q 'has the contents that were sent' "$lab/m1/log/agentd.log" || wrong 'it was not compared'
moves m1 plant_in_original
within 60 reports tracker-missed || wrong 'the comparison finds no miss'
said 'moved without a change of ./table, which only its original'
restart_agentd m2
! is_pruned || wrong 'prune deletes the original'
said 'has a change that its move has missed'
succeeds volume rm shop/data --on m2 --generation "${original##*[!0-9]}" --yes
case_result 'the original of a move is pruned only after it has passed its comparison' "$work/out"
done_testing
