# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/cluster/blog/blog.t and its libraries set and use the variables
# Runs WordPress's cron as a job, through the override file, and keeps the standbys by a schedule.

# has_succeeded SCHEDULE COUNT: whether this many of its runs have exited with 0.
has_succeeded() {
	[ "$(on "$observer" --json schedule show "$1" | jq -s '[.. | objects | select(.exit_code == 0)] | length')" -ge "$2" ]
}

standby_times() {
	on "$observer" --json volume ls blog | jq -r 'select(.state == "standby") | .copy.since'
}

are_refreshed() { # are_refreshed SINCE
	[ "$(standby_times | awk -v since="$1" '$1 > since' | wc -l)" -ge 2 ]
}

replaces cron 'the override file makes cron a job' deploy -f compose.yaml -f compose.jobs.yaml
ok 'its runs succeed' within 120 has_succeeded blog/cron 2
like "$(on "$observer" ps blog | awk '$2 == "cron" { print $5 }')" '^(idle|running)$' 'ps shows the job'

scheduled_since=$(date -u +%Y-%m-%dT%H:%M:%S)
ok 'the standbys get a schedule' on "$observer" schedule add standby --every 30s -- volume standby blog
clients_start
cron_publishes 'as a job'
ok 'the schedule makes and refreshes them' within 240 has_succeeded standby 2 ||
	diag "$(on "$observer" schedule show standby 2>&1)"
clients_check 'beside the job and the schedule'
ok 'both volumes have a new standby' are_refreshed "$scheduled_since"
ok 'nothing is a problem' within 120 has_no_problems
ok 'the schedule is removed' on "$observer" schedule rm standby
written_check 'with the job'
