#!/bin/sh
# test: long, 300 s; needs: clients https dist postgres-images
# Runs each command of docs/tutorial.md that follows a `$`, on a terminal, and compares its output with the lines below it.
# Numbers and ids may differ, and `…` stands for any text. The real output stays in $BUILD/tutorial.txt.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh
. tests/cluster/https/supply.sh
. tests/cluster/compose/postgres.sh

GUIDE=docs/tutorial.md
number=0

yaml() { # yaml NUMBER
	awk -v n="$1" '/^```/ { on = /yaml/ && ++block == n; next } on' $GUIDE
}

# Prints the next command of the guide, and then its output.
next_example() {
	awk -v n=$number '/^    \$ / { on = ++count == n } !/^    / { on = 0 } on { print substr($0, 5) }' $GUIDE
}

as_ann_on_screen() { # as_ann_on_screen SCRIPT
	SCREEN_COLUMNS=100 SCREEN_AGREES=1 tests/lib/on-screen nsenter --target "$(lab_pid m4/init)" --mount --uts --ipc --net --pid \
		setpriv --reuid ann --regid ann --init-groups env -i -C /home/ann/shop HOME=/home/ann USER=ann TERM=xterm LANG=C.UTF-8 \
		PATH=/home/ann/.local/bin:/usr/bin CURL_CA_BUNDLE=/home/ann/roots.pem sh -c "$1" </dev/null
}

# Compares words, because a longer number can move the end of a row.
has_output() { # has_output EXPECTED-FILE REAL-FILE
	perl -CSD -Mutf8 -0777 -e '
		my ($expected, $real) = map { join " ", split " ", s/(?<=deploy )\w{12}\b|\d[\d.]* ?(?:m?s|min|[KMG]i?B)\b|\d+/0/gr } <>;
		my $pattern = join ".*", map { quotemeta } split / ?… ?/, $expected, -1;
		exit($real !~ /^$pattern$/)' "$@"
}

# follow WORDS [MORE-ARGUMENTS]: runs the next command, which must begin with these words.
follow() {
	number=$((number + 1))
	next_example >"$work/example"
	command=$(sed -n '1s/^\$ //p' "$work/example")
	[ "${command#"$1"}" != "$command" ] || bail "the guide's next command is not $1, but: $command"
	as_ann_on_screen "$(echo "$command" | sed 's/203\.0\.113\./10.9.0./g') ${2-}" >"$work/screen"
	code=$?
	sed 's/10\.9\.0\./203.0.113./g' "$work/screen" >"$work/real"
	sed 1d "$work/example" >"$work/expected"
	{ echo "\$ $command" && cat "$work/real"; } >>"$BUILD/tutorial.txt"
	[ $code = 0 ] || bail "$command has exited with $code: $(cat "$work/real")"
	ok "$command" has_output "$work/expected" "$work/real" || diag "$(cat "$work/real")"
}

sql() {
	ctl exec shop/db -- psql -U postgres -qAtc "$1"
}

: >"$BUILD/tutorial.txt"
LAB_BARE=yes lab_begin
workstation_start
for machine in m1 m2 m3; do
	server $machine 12
	account $machine root
done
{ lab_apt m4 update && lab_apt m4 install docker.io; } >"$work/out" 2>&1 || bail "$(cat "$work/out")"
on m4 usermod --append --groups docker ann
mkdir "$home/shop"
cp /bin/busybox "$home/shop"
echo 'Welcome to the shop' >"$home/shop/index.html"
echo DB_PASSWORD=a-long-password >"$home/shop/.env"
printf '%s\n' 'FROM scratch' 'COPY busybox index.html /www/' 'STOPSIGNAL SIGKILL' \
	'CMD ["/www/busybox", "httpd", "-f", "-p", "3000", "-h", "/www"]' >"$home/shop/Dockerfile"
echo .env >"$home/shop/.dockerignore"
yaml 1 >"$home/shop/compose.yaml"
on m4 chown -R ann: /home/ann/shop

follow 'ployzctl init'
# No registry is reachable.
import_postgres 17 postgres:17 /var/lib/postgresql/data /var/lib/postgresql/data on m1 docker || bail 'm1 takes no image'
follow 'ployzctl deploy'
follow curl
follow 'ployzctl ps'
sql 'CREATE TABLE orders AS SELECT 1'

name shop.example.com 10.9.0.1 m1 m2 m3 m4
name ca.example 10.9.0.4 m1 m2 m3 m4
ca_start
install -m 644 "$work/roots.pem" "$home"
yaml 2 | sed -i -e '/^    ports:/ { r /dev/stdin' -e 'd }' "$home/shop/compose.yaml"
follow 'ployzctl acme set' '--directory https://ca.example:14000/dir --ca ../ca.pem'
follow 'ployzctl deploy'
follow curl

follow 'ployzctl machine add'
yaml 3 | sed -i '/^    x-ployz:/ r /dev/stdin' "$home/shop/compose.yaml"
follow 'ployzctl deploy'
follow 'ployzctl protect'

lab_kill m1
within 60 eval 'ctl --json doctor | grep -q machine-unreachable' || bail 'm1 is not missed'
follow 'ployzctl failover'
is "$(sql 'SELECT count(*) FROM orders')" 1 'the database has its row'
number=$((number + 1))
is "$(next_example)" '' 'the guide has no further command'
done_testing
