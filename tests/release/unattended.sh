# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/release/machines.sh and its libraries set the variables
# Uses the schedule, the job, the alert, the narrow keys and the off-site repository that step 24 has made with the
# release. The machine m6 is outside the cluster; it has the repository, and receives the alerts.

alerts_received() {
	grep -c . "$(lab_root m6)/root/alerts"
}

# runs_once WHEN MACHINE: runs the schedule and the job through the machine. Each adds a record.
runs_once() {
	ok "$1, the schedule runs through $2" ctl m1 --machine "$2" schedule run marker
	ok "$1, the job runs through $2" ctl m1 --machine "$2" schedule run timed/report
	timed_records="$timed_records scheduled job"
	journal_has timed "$timed_records" "$1, each has added one record"
}

# unattended_check WHEN NAMESPACE: a sweep and a backup change the namespace's head, so it is one of copies.sh.
unattended_check() {
	runs_once "$1" m1
	runs_once "$1" m3
	ok "$1, the first run of the schedule is recorded" ctl m1 schedule show marker --run 1
	ok "$1, the unchanged manifest of the job changes nothing" ctl m1 plan -f /root/timed.yaml

	alerts_before=$(alerts_received)
	ok "$1, the release's alert is sent" ctl m1 alert test hook
	ok "$1, its webhook has received it" [ "$(alerts_received)" -gt "$alerts_before" ]

	for member in m1 m3; do
		ok "$1, $member lets the read-only key read" ctl m1 --context /root/auditor.conf --machine $member lease show timed
		run ctl m1 --context /root/auditor.conf --machine $member deploy sweep timed
		exits 6 "$1, $member lets it change nothing"
		ok "$1, $member accepts the key with a pattern" ctl m1 --context /root/movers.conf --machine $member deploy sweep "$2"
		run ctl m1 --context /root/movers.conf --machine $member deploy sweep vault
		exits 6 "$1, $member refuses it outside the pattern"
	done

	ok "$1, a backup is added to the release's repository" ctl m1 offsite backup "$2"
	ok "$1, that backup is intact" ctl m1 offsite verify "$2"
	ok "$1, so is the release's" ctl m1 offsite verify timed --from /root/shop.recovery
}
