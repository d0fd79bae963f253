# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# This tree replaces a lost machine of the release. After the next step of the upgrade, the release replaces a lost machine
# of this tree. Before each loss, both versions refresh the standby and make backups. m1 has this tree, and m2 the release.

standby_has() { # standby_has NAMESPACE RECORD
	on m2 sh -c 'docker volume ls --quiet --filter "name=$1" | xargs docker volume inspect --format "{{.Mountpoint}}/log" |
		xargs grep -qw "$2"' sh "$@"
}

# protects_through MACHINE NAMESPACE WHEN: the machine's own ployzctl, timerd and leased do the work.
protects_through() {
	ok "$3, $2 gets a record for $1" journal_add "$2" "by-$1"
	ok "$3, $1 makes an off-site backup" ctl "$1" offsite backup "$2"
	ok "$3, $1 verifies it" ctl "$1" offsite verify "$2"
	ok "$3, $1 makes a backup of the store" ctl "$1" backup "/root/backup-$2" --to "$backup_key"
	ok "$3, $1 adds a schedule for the standby" ctl "$1" schedule add refresh --cron "$LEAP_DAY" -- volume standby "$2/data"
	ok "$3, $1 runs it" ctl "$1" schedule run refresh
	ok "$3, the standby has the record" standby_has "$2" "by-$1"
	ok "$3, $1 removes the schedule" ctl "$1" schedule rm refresh
}

replicas_left() {
	for member in m1 m2; do
		on $member docker ps --quiet --filter label=ployz.namespace=shop
	done | wc -l
}

# survives_loss SET MACHINE WHEN: m3 loses its power, and the machine's programs repair the cluster.
survives_loss() {
	spare=spare-$1
	protects_through m1 "$spare" "$3"
	protects_through m2 "$spare" "$3"
	chain_is_whole "$3"
	ok "$3, $spare gets a record that its copies lack" journal_add "$spare" unsaved

	requests_check "$3"
	is "$(replicas_left)" 2 "$3, m3 has a replica of shop"
	lab_kill m3
	ok_or_bail "$3, $2 notices the loss of m3" within 120 ctl "$2" failover m3 --dry-run
	run ctl "$2" heal --unreachable-for 1s
	is "$(replicas_left)" 3 "$3, $2 heals shop" || diag "$out$err"
	run ctl "$2" failover m3 --yes
	like "$out$err" 'all services are back' "$3, $2 fails over"
	journal_has "$spare" 'saved lost by-m1 by-m2' "$3, the service has the data of the standby"

	ok_or_bail "$3, m3 boots" lab_boot m3
	ok "$3, $2 removes the old instances" within 120 ctl "$2" deploy sweep
	is "$(runs_on m3 "$spare" && echo runs)" '' "$3, the old copy is not used"
	ok "$3, $2 deletes the old copy" ctl "$2" volume rm "$spare/data" --on m3 --generation 1 --yes
	ok "$3, $2 makes a new standby" ctl "$2" volume standby "$spare/data" --on m1
	ok "$3, $2 spreads shop again" ctl "$2" rebalance shop
	ok_or_bail "$3, the cluster is healthy after the loss" within 180 is_healthy
	requests_start
}

survives_loss half m1 'with one machine upgraded'
upgrade_one m3 'new old new'
spare_make most m2
survives_loss most m2 'with two machines upgraded'
