#!/bin/sh
# test: long, 1021 s; needs: offsite clients
# Injects faults at each step of an off-site backup, its retention and a restore, on two machines with real engines and
# with restic over SFTP.
#
#   CASES='PATTERN …'   only the cases whose names begin so, such as CASES='backup/first import/*/runner dead'
#   FAULTS=whole        every case; otherwise a selection
#   SHOW=1              prints the output of each command that meets a fault
#
# A fault is left out at a step that does not use what it hits, or that is the same for it as a neighbouring step. The
# run that meets a fault is also the next run after the fault before it. After the faults of one step of a backup, the
# last good backup is restored, and a backup runs to its end. The faults of a restore meet one restore, which is
# repeated after each; the repository is full all that time.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/offsite/faults.sh

# `first` and `second` are in the middle of a volume. At `stored`, the repository has the catalogue, and restic has not
# reported that. The run after `prune/runner` must force an unlock, and then prunes nothing.
BACKUP='snapshot/runner snapshot/machine first/restic first/runner first/agentd first/timerd first/cut first/silence
	first/full second/restic second/machine image/restic image/runner image/machine image/cut catalogue/restic
	catalogue/runner catalogue/cut catalogue/full stored/restic forget/restic forget/cut forget/full prune/restic
	prune/cut prune/runner'
VOLUMES='first/restic first/runner first/cut second/restic second/runner second/machine second/cut second/disk image/restic
	image/runner image/machine image/cut'
REPLACE="$VOLUMES records/runner records/machine deploy/machine deploy/runner"
IMPORT="$VOLUMES schedules/runner records/runner records/machine deploy/machine deploy/runner"
OTHERS='together foreign slow disk away dead removed'
SELECTION='backup/second/restic backup/catalogue/full backup/prune/runner together replace/second/cut away dead
	import/second/runner import/records/runner'

# --- cases

names() { # names: prints those of all cases.
	for name in $BACKUP; do echo "backup/$name"; done
	for name in $REPLACE; do echo "replace/$name"; done
	for name in $IMPORT; do echo "import/$name"; done
	for name in $OTHERS; do echo "$name"; done
}

choose_cases() {
	[ "${FAULTS-}" = whole ] && patterns=${CASES:-*} || patterns=${CASES:-$SELECTION}
	set -f
	for pattern in $patterns; do
		names | grep -E "^$(echo "$pattern" | sed 's/\*/.*/g')(/|\$)" ||
			bail "CASES has $pattern, which matches none of: $(names | xargs)" >&3
	done 3>&1 >"$work/cases"
	set +f
}

chosen() { # chosen NAME: whether that case, or one below it, is to run.
	grep -Eq "^$1(/|\$)" "$work/cases"
}

report() { # report TEXT
	[ -z "${SHOW-}" ] || diag "$(grep -Ev '^ +[0-9.]+ s ' "$out")"
	case_result "$1" "$out"
	diag "$(($(uptime_s) - began)) s"
	began=$(uptime_s)
}

# --- the data: $written is in both journals of shop, and $saved is what its last good backup has

writes() {
	number=$((number + 1))
	within "$RECOVERY_S" answers shop.test /health ready || wrong 'the service does not answer'
	append shop.test "$number"
	append shop.test "$number" files
	written="${written:+$written }$number"
}

has_data() { # has_data NAMESPACE WORDS VERSION
	within "$RECOVERY_S" answers "$1.test" / "$3" || wrong "$1 is not served by $3"
	for volume in data files; do
		has_lines "$1.test" "$2" "$volume"
		cmp -s "$work/ballast" "$(data_dir "$(live_copy "$1/$volume")")/ballast" || wrong "$1/$volume lacks its ballast"
	done
}

is_restored() {
	written=$saved
	has_data shop "$saved" v1
	[ "$(ctl exec shop/web -- /bin/env 2>&1 | grep -Ec '^(KEY=the-key|TOKEN=the-token)$')" -eq 2 ] || wrong 'a secret is lost'
	! ctl volume ls shop | grep -q offsite- || wrong "a snapshot of the restore stays: $(ctl volume ls shop)"
	writes
}

# --- what holds after every fault

states() { # states: prints NUMBER:STATE for each backup.
	ctl --json offsite ls 2>&1 | jq -r '"\(.backup):\(.state)"' | xargs
}

restores_beside() {
	succeeds offsite restore shop --as drill --host shop.test=drill.test --yes
	has_data drill "$saved" v1
	succeeds ns rm drill --volumes --yes
}

# The retention leaves a catalogue, two volumes and an image.
backs_up() {
	succeeds offsite backup
	saved=$written
	last=$(sed -n 's/^backup \([0-9]*\) of .*/\1/p' "$work/out")
	[ -z "$(files_in locks)" ] || wrong 'a lock stays'
	[ "$(files_in snapshots | wc -l)" -eq 4 ] || wrong "debris stays: $(by_hand snapshots --no-lock 2>&1)"
	by_hand check --no-lock >"$work/check.out" 2>&1 || wrong "restic finds an error: $(cat "$work/check.out")"
}

has_ended_with() { # has_ended_with CODES [REGEX]: a command that fails by itself gives the reason and a next step.
	echo " $1 " | grep -q " $(ctl_code "$out") " || wrong "the exit code is $(ctl_code "$out") instead of $1"
	case $(ctl_code "$out") in 0 | 137) return ;; esac
	cp "$out" "$work/out"
	said 'cannot .*(; | next )'
	said "cannot .*${2-}"
}

reason_of() { # reason_of FAULT
	case $1 in
	restic) echo 'restic was killed' ;;
	cut | silence) echo 'restic has failed' ;;
	full) echo 'make room in the repository' ;;
	disk) echo '[Ss]pace' ;;
	machine) echo m2 ;;
	esac
}

# --- a backup and its retention

arm_backup() { # arm_backup STEP
	case $1 in
	snapshot) : >"$PLOYZ_FAILPOINT/shop.capture" ;;
	first) arm 'filename=shop.data.tar' input "$HELD_BYTES" ;;
	second) arm 'filename=shop.files.tar' input "$HELD_BYTES" ;;
	image) arm 'filename=shop.web.image.tar' input "$HELD_BYTES" ;;
	catalogue) arm 'filename=catalogue.json' '^write .*/snapshots/' 1 ;;
	stored) arm 'filename=catalogue.json' '^remove .*/locks/' 1 ;;
	forget) arm ' forget ' '^remove .*/snapshots/' 3 ;;
	prune) arm ' prune' '^remove .*/index/' 1 ;;
	esac
}

codes_of() { # codes_of STEP/FAULT
	case $1 in
	*/runner) echo 137 ;;
	forget/full) echo 0 7 ;; # the files that restic removes first may make enough room
	forget/* | prune/*) echo 7 ;;
	image/machine) echo 0 6 ;; # the rest of the image may have been on its way
	*) echo 6 ;;
	esac
}

# A run that has saved a volume leaves an incomplete backup, if it still reaches the repository. Without its catalogue,
# that is debris for the next run.
drop_incomplete() { # drop_incomplete STEP FAULT
	ctl --json offsite ls | jq -c "select(.backup > $last)" >"$work/newest"
	if [ ! -s "$work/newest" ]; then
		[ "$2" != restic ] || wrong 'the other parts are not saved'
		return
	fi
	case $1:$(jq -r '[.state, .lost[], .flawed[]] | join(" ")' "$work/newest") in
	'first:incomplete shop/data' | 'second:incomplete shop/files' | 'image:incomplete shop') ;;
	*) wrong "the backup does not name what it lacks: $(cat "$work/newest")" ;;
	esac
	rm "$repository/snapshots/$(jq -r .catalogue "$work/newest")"
}

# A runner that is killed has another host name than the next one, so restic cannot tell that its lock is stale. An
# archive that agentd is to cut short must be larger than all buffers.
backup_case() { # backup_case STEP FAULT
	[ "$2" != agentd ] || head -c 24M /dev/urandom >"$(data_dir "$(live_copy shop/data)")/large"
	[ "$1/$2" != prune/runner ] || backs_up # a run that must force an unlock prunes nothing
	files_in locks >"$work/left"
	arm_backup "$1"
	[ "$2" = runner ] && search=$work/elsewhere:$PATH || search=$PATH
	PATH=$search ctl_start "$out" offsite backup
	if reaches "$1"; then
		case $1 in first | second) grep -q '^m2 ' "$traps/held" || wrong "restic does not run on the volume's machine" ;; esac
		! files_in locks | grep -qxFf "$work/left" || wrong 'the lock of an earlier run stays'
		strike "$2"
	fi
	release
	ends
	mend "$2"
	[ "$2" != agentd ] || rm "$(data_dir "$(live_copy shop/data)")/large"
	has_ended_with "$(codes_of "$1/$2")" "$(reason_of "$2")"
	case $1/$2:$(ctl_code "$out") in first/*:6 | second/*:6 | image/*:6) drop_incomplete "$1" "$2" ;; esac
	listed=$(states)
	case $1:$(ctl_code "$out") in
	stored:* | forget:* | prune:* | *:0) saved=$written last=$((last + 1)) ;;
	esac
	[ "${listed##* }" = "$last:complete" ] || wrong "the backups are '$listed'; the last good one is $last"
	succeeds offsite verify
	said "backup $last of .* is intact"
	writes
	report "backup/$1/$2: exit code $(ctl_code "$out")"
}

backup_cases() {
	for step in $(for one in $BACKUP; do echo "${one%/*}"; done | uniq); do
		chosen "backup/$step" || continue
		writes
		for one in $BACKUP; do
			[ "${one%/*}" != "$step" ] || ! chosen "backup/$one" || backup_case "$step" "${one#*/}"
		done
		: >"$out"
		restores_beside
		backs_up
		report "backup/$step: the last good backup restores, and the next one removes the debris"
	done
}

# The data of a snapshot that was forgotten after a forced unlock stays until the next retention.
nothing_stays() {
	within "$RECOVERY_S" has_only_live_copies || wrong "snapshots stay: $(ctl volume ls shop)"
	backs_up
	by_hand check --no-lock >"$out" 2>&1
	! grep -Eq 'not referenced|additional files' "$out" || wrong 'packs stay that no backup needs'
	report 'the failed backups leave nothing on the machine or in the repository'
}

has_only_live_copies() {
	[ "$(find "$(volumes_dir m2)" -maxdepth 1 -name 'ployz.shop.*' | wc -l)" -eq 2 ]
}

# --- a restore

arm_restore() { # arm_restore STEP FAULT
	case $1 in
	first) file=shop.data.tar ;;
	second) file=shop.files.tar ;;
	image) file=shop.web.image.tar ;;
	schedules) arm_request 'timerd\.schedule\.add' && return ;;
	records) arm_request 'leased\.secret\.set.*"token"' && return ;;
	deploy) arm_request 'leased\.recover' && return ;;
	esac
	# Once restic writes, it may need the repository no more.
	if [ "$2" = cut ]; then
		arm " dump .*/$file" '^read .*/data/' 1
	else
		arm " dump .*/$file" output "$HELD_BYTES"
	fi
}

# $arrived matches the files that earlier commands have brought.
continues() {
	[ -z "$arrived" ] || ! grep -E " dump .*/shop\.($arrived)\.tar" "$traps/calls" >"$work/again" ||
		wrong "the command reads again: $(sed 's/.* //' "$work/again" | xargs)"
	: >"$traps/calls"
}

restore_case() { # restore_case KIND STEP FAULT ARGUMENT…
	kind=$1 step=$2 the_fault=$3
	shift 3
	relay_start
	arm_restore "$step" "$the_fault"
	ctl_start "$out" "$relayed" offsite restore "$@"
	if reaches "$step"; then
		[ "$step" != deploy ] || enter_deploy
		strike "$the_fault"
		# A machine's download continues until its timerd misses the runner.
		if [ "$the_fault" = runner ] && [ -s "$traps/held" ]; then
			within 30 restic_has_ended || wrong 'restic outlasts its runner'
		fi
	fi
	release
	ends
	relay_end
	mend "$the_fault"
	[ "$the_fault" = runner ] && has_ended_with 137 || has_ended_with '1 3 6' "$(reason_of "$the_fault")"
	continues
	case $step in
	first) ;;
	second) arrived=data ;;
	image) arrived='data|files' ;;
	*) arrived='data|files|web.image' ;;
	esac
	case $kind/$step/$the_fault in
	*/deploy/runner) has_data shop "$saved" v1 ;; # a deploy needs no client
	replace/*) writes && has_data shop "$written" v2 ;;
	import/*) ! get shop.test / >/dev/null || wrong 'a service runs before its restore is complete' ;;
	esac
	report "$kind/$step/$the_fault: exit code $(ctl_code "$out")"
}

# The deploy of a runner that was killed may still have the lease.
restore_cases() { # restore_cases KIND CASES ARGUMENT…
	kind=$1 list=$2 arrived=
	shift 2
	set -- "$@" --yes --wait "${RECOVERY_S}s"
	repository_fill
	for one in $list; do
		! chosen "$kind/$one" || restore_case "$kind" "${one%/*}" "${one#*/}" "$@"
	done
	ctl offsite restore "$@" >"$out" 2>&1 </dev/null || wrong "the restore ends with $?"
	continues
	repository_free
	is_restored
}

# The running revision has other data and another image than the backup, and no secrets.
replace_cases() {
	writes
	deploys shop m2 v2
	succeeds secret rm shop/key --yes
	succeeds secret rm shop/token --yes
	for member in $members; do
		engine_on "$member" engine_image_rm "$image:v1"
	done
	restore_cases replace "$REPLACE" shop
	backs_up
	report 'the repeated restore replaces the namespace, from a full repository'
}

import_cases() {
	cluster_new second
	restore_cases import "$IMPORT" --from "$recovery"
	succeeds schedule resume offsite
	backs_up
	report 'the repeated restore imports the cluster from a full repository, and its backups continue'
}

# --- other cases

case_together() {
	writes
	arm_backup second
	ctl_start "$out" offsite backup
	reaches second
	is_refused 4 'is using the repository' offsite backup
	ctl_start "$work/waiting.out" offsite backup --wait "${RECOVERY_S}s"
	within 60 grep -q '^waiting' "$work/waiting.out" || wrong 'the third backup does not wait'
	release
	ends
	has_ended_with 0
	out=$work/waiting.out ends
	[ "$(ctl_code "$work/waiting.out")" = 0 ] || wrong "the backup that has waited fails: $(cat "$work/waiting.out")"
	saved=$written last=$((last + 2))
	[ "$(states)" = "$last:complete" ] || wrong "the backups are '$(states)'"
	restores_beside
	report 'together: a second backup is refused, or waits for the first'
}

has_lock() {
	[ -n "$(files_in locks)" ]
}

# The other restic runs on a machine of the cluster and in UTC, as those of the backups do.
case_foreign() {
	mkfifo "$work/input"
	inside m2 env TZ=UTC RESTIC_PASSWORD="$PASSWORD" "$real_restic" --no-cache -r "$repository" backup --stdin --tag foreign \
		<"$work/input" >"$work/foreign.out" 2>&1 &
	foreign=$!
	start "$work/input.log" sh -c 'exec >"$1" && echo text && exec sleep 10000' sh "$work/input"
	feeder=$started
	within 60 has_lock || wrong "the other restic takes no lock: $(cat "$work/foreign.out")"
	lock=$(files_in locks)
	for _ in 1 2; do
		writes
		ctl_start "$out" offsite backup
		ends
		has_ended_with 7 'remove the old backups.*already locked'
		[ "$(files_in locks)" = "$lock" ] || wrong 'the lock of the other restic is gone'
	done
	end_pid "$feeder"
	wait "$foreign" || wrong "the other restic fails: $(cat "$work/foreign.out")"
	succeeds offsite backup
	[ "$(by_hand dump --tag foreign latest /stdin 2>&1)" = text ] || wrong 'the snapshot of the other restic is lost'
	by_hand forget "$(by_hand snapshots --json --tag foreign | jq -r '.[0].id')" >"$work/out" 2>&1
	backs_up
	report "foreign: the lock and the snapshot of another restic stay"
}

# agentd removes a snapshot for which nobody has asked for a minute.
case_slow() {
	writes
	arm_backup first
	ctl_start "$out" offsite backup
	reaches first
	saved=$written last=$((last + 1))
	writes
	sleep 70
	release
	ends
	has_ended_with 0
	restores_beside
	report "slow: the second volume's snapshot outlasts a long upload of the first"
}

case_disk() {
	writes
	disk_fill m2
	succeeds offsite backup
	saved=$written last=$((last + 1))
	cp "$work/out" "$out"
	is_refused 6 'machine m2 needs .* of disk space' offsite restore shop --yes
	cat "$work/out" >>"$out"
	disk_free m2
	[ "$(states)" = "$last:complete" ] || wrong "the backups are '$(states)'"
	writes
	has_data shop "$written" v1
	restores_beside
	backs_up
	report 'disk: without space, a backup uses the other machine, and a restore is refused'
}

case_away() {
	deploys blog m1 v3
	writes
	succeeds offsite backup
	saved=$written last=$((last + 1))
	writes
	power_cut m2
	for _ in 1 2; do
		ctl_start "$out" offsite backup
		ends
		has_ended_with 6 'it lacks shop'
	done
	[ "$(states)" = "$last:complete $((last + 2)):incomplete" ] || wrong "the backups are '$(states)'"
	succeeds offsite ls
	said 'incomplete, lacks shop blog '
	succeeds offsite verify
	said "blog: backup $((last + 2)) .*shop: backup $last "
	mend machine
	restores_beside
	succeeds ns rm blog --volumes --yes
	backs_up
	report 'away: a namespace whose machine is off keeps its last good backup, and the other one is saved'
}

offers_restore() {
	ctl status >"$work/status.out" 2>&1
	offer=$(tr -s '\n ' ' ' <"$work/status.out" | grep -o 'run `ployzctl failover [^`]*`' | head -n 1 | cut -d '`' -f 2)
	[ -n "$offer" ] || { sleep 1 && false; }
}

follows_status() {
	within 90 offers_restore || wrong "status offers no restore: $(cat "$work/status.out")"
	cp "$work/status.out" "$out"
	# shellcheck disable=SC2086 # the words of the command
	ctl ${offer#ployzctl } --yes >>"$out" 2>&1 </dev/null
	code=$?
}

runs_nothing() { # runs_nothing MACHINE
	[ "$(engine_on "$1" engine_api GET /containers/json)" = '[]' ]
}

# The old instance cannot be removed while its machine is off, so the clean-up may stay pending.
case_dead() {
	writes
	power_cut m2
	follows_status
	case $code in 0 | 7) ;; *) wrong "the offered command ends with $code" ;; esac
	is_restored
	mend machine
	within "$RECOVERY_S" runs_nothing m2 || wrong 'the old instance runs on the machine that has returned'
	has_data shop "$written" v1
	report 'dead: the command that status offers restores the volumes of a dead machine'
}

case_removed() {
	writes
	power_cut m2
	succeeds machine rm --force m2 --yes
	follows_status
	[ "$code" -eq 0 ] || wrong "the offered command ends with $code"
	is_restored
	backs_up
	succeeds status
	report 'removed: the command that status offers restores the volumes of a removed machine'
}

# --- the test

choose_cases
began=$(uptime_s) written=
: >"$out"
repository_make
cluster_new first
shop_make
writes
backs_up
[ -z "$problems" ] || bail "the first backup fails: $problems"
diag "set-up: $(($(uptime_s) - began)) s"
began=$(uptime_s)

backup_cases
! chosen together || case_together
! chosen foreign || case_foreign
! chosen slow || case_slow
! chosen disk || case_disk
! chosen backup || nothing_stays
! chosen replace || replace_cases
! chosen away || case_away
! chosen dead || case_dead
if chosen import || chosen removed; then
	import_cases
fi
! chosen removed || case_removed
done_testing
