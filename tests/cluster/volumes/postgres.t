#!/bin/sh
# test: long, 188 s; needs: clients feeds-image
# Branches PostgreSQL while pgbench runs, and checks each copy. With FAULTS=whole there are 20 branches, otherwise 3.
# Where there are two volumes, the tables are on one and their write-ahead log is on the other.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_file_systems btrfs
# The image is built before `apart`, because Debian's mirror is not reachable afterwards.
image_tar=$(examples/feeds/image --tar) || bail 'cannot build the image'
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/postgres.sh
. tests/cluster/volumes/verbs.sh

SUMS='SELECT sum(abalance) FROM pgbench_accounts UNION SELECT sum(tbalance) FROM pgbench_tellers
	UNION SELECT sum(bbalance) FROM pgbench_branches UNION SELECT sum(delta) FROM pgbench_history'

transactions() { # transactions NAMESPACE
	sql "$1" 'SELECT count(*) FROM pgbench_history'
}

has_more() { # has_more COUNT
	[ "$(transactions source)" -gt "$1" ]
}

# With few buffers and frequent checkpoints, the files of the tables change all the time.
source_start() { # source_start DRIVER [VOLUME]
	postgres_manifest source "$@" >"$work/source.yaml"
	succeeds deploy -f "$work/source.yaml"
	{
		sql source "ALTER SYSTEM SET max_wal_size = '32MB'" && sql source 'SELECT pg_reload_conf()' &&
			{ [ $# -eq 1 ] || sql source "CREATE TABLESPACE $2 LOCATION '/$2'"; } &&
			client source pgbench --initialize --scale 2 ${2:+--tablespace "$2" --index-tablespace "$2"}
	} >"$work/out" 2>&1 || bail "cannot fill the database: $problems $(cat "$work/out")"
	start "$work/pgbench.log" client source pgbench --client 4 --rate 200 --time 3600
	pgbench_pid=$started
}

check_branch() { # check_branch NAME
	within 60 has_more $(($(transactions source) + 100)) || wrong "pgbench does not run: $(cat "$work/pgbench.log")"
	before=$(transactions source)
	sql source CHECKPOINT &
	succeeds branch source copy --yes
	wait $!
	ctl logs copy 2>&1 | grep -q 'automatic recovery' || wrong 'the copy was not that of a running database'
	client copy pg_amcheck --install-missing --heapallindexed --parent-check >>"$work/out" 2>&1 || wrong 'pg_amcheck fails'
	sums=$(sql copy "$SUMS")
	[ "$(lines "$sums")" -eq 1 ] || wrong "the balances add up to $sums"
	[ "$(transactions copy)" -ge "$before" ] || wrong "the copy lacks some of the first $before transactions"
	alive "$pgbench_pid" || wrong "pgbench has lost its connections: $(cat "$work/pgbench.log")"
	case_result "$1" "$work/out"
	succeeds ns rm copy --volumes --yes
}

# The readiness probe starts a command in the container all the time.
freezes_often() {
	postgres_manifest busy dir | sed 's/interval: 500ms/interval: 100ms/' >"$work/busy.yaml"
	succeeds deploy -f "$work/busy.yaml"
	for round in $(seq "$1"); do
		[ -n "$problems" ] || succeeds volume snapshot busy --name "s$round"
	done
	case_result "a container with a frequent exec probe is frozen and resumed $1 times" "$work/out"
	succeeds ns rm busy --volumes --yes
}

branches() { # branches COUNT DRIVER [VOLUME]
	[ "${FAULTS-}" = whole ] && count=$1 || count=1
	shift
	source_start "$@"
	for round in $(seq "$count"); do
		check_branch "branch $round of $# volume${2:+s} with the driver $1 recovers, and is consistent"
	done
	succeeds ns rm source --volumes --yes
	within 60 gone "$pgbench_pid"
}

pool=$ENGINE_TMPDIR/pool
pool_make btrfs "$pool" 4G
engine_start || bail "$engine_reason"
postgres_setup || bail 'cannot load the image'
cluster_start --btrfs-pool "$pool"
freezes_often 15
branches 10 dir tables
branches 5 btrfs
branches 5 btrfs tables
[ -z "$problems" ] || case_result 'the namespaces are removed'
done_testing
