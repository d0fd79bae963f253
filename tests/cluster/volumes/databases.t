#!/bin/sh
# test: long, 150 s; needs: clients blog-image desk-image
# Copies MariaDB and SQLite through the tracker of changed blocks while both commit transfers between accounts, and checks
# each copy. MariaDB writes its tables with O_DIRECT and native AIO. SQLite uses the page cache, and maps the index of its WAL.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
# The images are built before `apart`, because Debian's mirror is not reachable afterwards.
mariadb_tar=$(examples/blog/image --tar | grep /mariadb-) && python_tar=$(examples/desk/image --tar | grep /django-) ||
	bail 'cannot build the images'
apart "$0"
. examples/engine.sh
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

ACCOUNTS=30000 # of 800 bytes
# The shell of SQLite, which the image lacks. It takes one statement on each line.
SHELL_PY='import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
for line in sys.stdin:
    for row in db.execute(line): print(*row, sep="\t", flush=True)'
# Prints the sum of the balances, the number of balances that contradict the ledger, and the number of gaps in the ledger.
INVARIANTS='SELECT sum(balance), sum(balance <> coalesce(moved, 0)), (SELECT max(id) - count(*) FROM ledger) FROM accounts
	LEFT JOIN (SELECT account, sum(amount) moved FROM (SELECT payee account, amount FROM ledger
	UNION ALL SELECT payer, -amount FROM ledger) entries GROUP BY account) sums ON account = id;'
root=$ENGINE_TMPDIR/root # has the programs of both images

# Each database has a service and a volume of its name. This function runs the statements on its standard input.
sql() { # sql NAMESPACE DATABASE
	case $2 in
	maria) ctl exec --user root "$1/maria" -- mariadb --batch --skip-column-names --unbuffered bank ;;
	sqlite) ctl exec "$1/sqlite" -- python -c "$SHELL_PY" /data/bank.db ;;
	esac
}

# sql_in_copy DIRECTORY DATABASE: like `sql`, but the database recovers a duplicate of that directory.
sql_in_copy() {
	rm -rf "$root/copy" && cp -a "$1" "$root/copy" || return
	[ "$2" = maria ] || { chroot "$root" python -c "$SHELL_PY" /copy/bank.db; return; }
	start "$work/recovery.log" chroot "$root" mariadbd --user=root --datadir=/copy/data --tmpdir=/tmp --skip-networking \
		--innodb-log-file-size=16M
	within 60 chroot "$root" mariadb-admin ping </dev/null && chroot "$root" mariadb --batch --skip-column-names bank ||
		cat "$work/recovery.log"
	end_pid "$started"
}

fill() { # fill DATABASE
	echo 'CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER, filler VARCHAR(800));'
	echo 'CREATE INDEX by_balance ON accounts (balance);'
	echo 'CREATE TABLE ledger (id INTEGER PRIMARY KEY, payer INTEGER, payee INTEGER, amount INTEGER);'
	case $1 in
	maria) echo "INSERT INTO accounts SELECT seq, 0, repeat('x', 800) FROM seq_1_to_$ACCOUNTS;" ;;
	sqlite) echo "WITH s(n) AS (SELECT 1 UNION SELECT n + 1 FROM s LIMIT $ACCOUNTS)" \
		'INSERT INTO accounts SELECT n, 0, hex(randomblob(400)) FROM s;' ;;
	esac
}

# Prints up to 50 transactions a second. The database prints the number of each after its commit.
transfers() { # transfers DATABASE
	exec perl -e '$| = 1; for (my $id = 1; ; $id++) {
		my ($payer, $payee, $amount) = map { 1 + int rand $ARGV[0] } 1 .. 3;
		print map { "$_;\n" } "BEGIN", "UPDATE accounts SET balance = balance - $amount WHERE id = $payer",
			"UPDATE accounts SET balance = balance + $amount WHERE id = $payee",
			"INSERT INTO ledger VALUES ($id, $payer, $payee, $amount)", "COMMIT", "SELECT $id";
		select undef, undef, undef, 0.02;
	}' "$ACCOUNTS" >"$work/$1.sql"
}

commit_transfers() { # commit_transfers DATABASE
	sql bank "$1" <"$work/$1.sql"
}

acknowledged() { # acknowledged DATABASE
	grep -cx '[0-9][0-9]*' "$work/$1.log"
}

has_more() { # has_more DATABASE COUNT
	[ "$(acknowledged "$1")" -gt "$2" ]
}

# copies_under_load ARGUMENT…: runs the command when both databases have changed.
copies_under_load() {
	for db in maria sqlite; do
		within 60 has_more $db $(($(acknowledged $db) + 50)) || wrong "$db does not commit: $(tail -n 5 "$work/$db.log")"
		acknowledged $db >"$work/$db.before"
	done
	succeeds "$@"
}

# judge DATABASE COMMAND…: the command runs SQL on a copy of that database.
judge() {
	db=$1 check='PRAGMA integrity_check;' expected=ok
	shift
	[ "$db" = sqlite ] ||
		check='CHECK TABLE accounts, ledger EXTENDED;' expected='bank.accounts check status OK bank.ledger check status OK'
	printf '%s\n' "$check" "$(echo "$INVARIANTS" | tr '\n' ' ')" \
		"SELECT $(cat "$work/$db.before") - count(*) FROM ledger WHERE id <= $(cat "$work/$db.before");" >"$work/checks.sql"
	"$@" "$db" <"$work/checks.sql" >"$work/checks.out" 2>&1
	[ "$(tr -s '\t\n' ' ' <"$work/checks.out")" = "$expected 0 0 0 0 " ] || wrong "the copy of $db gives: $(cat "$work/checks.out")"
}

# judge_listed STATE: also appends the inode of each copy's accounts to $work/DATABASE.inodes.
judge_listed() {
	for db in maria sqlite; do
		copy=$(data_dir "$(listed bank "$1" | grep "/ployz.bank.$db" | tail -n 1)")
		judge $db sql_in_copy "$copy"
		find "$copy" \( -name accounts.ibd -o -name bank.db \) -size +20M -printf '%i\n' | grep . >>"$work/$db.inodes" ||
			wrong "$copy has no data file above 20 MB"
	done
}

mkdir "$root" && tar -C "$root" -xf "$mariadb_tar" && tar -C "$root" -xf "$python_tar" || bail 'cannot unpack the images'
lab_start 2
engine=unix://$lab/m1/run/docker.sock
(load_image ployz-mariadb:1 "$mariadb_tar" 'ENV%20PATH=/usr/bin' && load_image ployz-django:1 "$python_tar" 'ENV%20PATH=/usr/bin') \
	>/dev/null || bail 'cannot load the images'
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
# With a small buffer pool, the files of the tables change all the time.
cat >"$work/bank.yaml" <<END
namespace: bank
volumes: {maria: {}, sqlite: {}}
services:
  maria:
    image: ployz-mariadb:1
    user: mysql
    command: [start-mariadb]
    env: {MARIADB_DATABASE: bank, MARIADB_USER: bank, MARIADB_PASSWORD: bank}
    files: {/etc/my.cnf: {text: "[mariadbd]\ninnodb_buffer_pool_size=8M\n"}}
    ready: {exec: [mariadb-admin, ping], interval: 1s, start_period: 5m}
    mounts: [{volume: maria, target: /var/lib/mysql}]
    placement: {machines: [m1]}
  sqlite:
    image: ployz-django:1
    command: [sleep, infinity]
    stop_signal: SIGKILL
    mounts: [{volume: sqlite, target: /data}]
    placement: {machines: [m1]}
END
deploy "$work/bank.yaml"
sed -i /placement:/d "$work/bank.yaml"
deploy "$work/bank.yaml"
is "$(echo 'SELECT @@innodb_flush_method, @@innodb_use_native_aio;' | sql bank maria | xargs)" 'O_DIRECT 1' 'MariaDB bypasses the cache'
is "$(echo 'PRAGMA journal_mode = WAL;' | sql bank sqlite)" wal 'SQLite has a WAL'
for db in maria sqlite; do
	fill $db | sql bank $db >"$work/out" 2>&1 && mkfifo "$work/$db.sql" || bail "cannot fill $db: $(cat "$work/out")"
	start "$work/$db-transfers.log" transfers $db
	start "$work/$db.log" commit_transfers $db
done

for round in 1 2 3 4 5; do
	copies_under_load volume standby bank --on m2
	show_head bank && [ "$(grep -o '"tracking":"on"' "$work/head-bank" | wc -l)" -eq 2 ] ||
		wrong "the tracker was not used for both volumes: $(cat "$work/head-bank")"
	judge_listed standby
	for db in maria sqlite; do
		[ "$round" -le 2 ] || [ "$(sed -n "${round}p" "$work/$db.inodes")" = "$(sed -n "$((round - 2))p" "$work/$db.inodes")" ] ||
			wrong "the refresh has not patched the earlier copy of $db"
	done
	case_result "standby $round is tracked and consistent, and has the acknowledged transactions" "$work/out"
done
copies_under_load volume snapshot bank
judge_listed snapshot
case_result 'a snapshot is consistent, and has them' "$work/out"
copies_under_load branch bank trial --to m2 --yes
judge maria sql trial
judge sqlite sql trial
case_result 'a branch is consistent, and has them' "$work/out"
done_testing
