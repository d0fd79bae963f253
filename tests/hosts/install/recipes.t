#!/bin/sh
# test: long, 120 s; needs: dist package feeds-image
# Runs the files and commands of examples/recipes. m1 is the rented machine, and m2 the server at home, which accepts only
# ssh. On the workstation m4, the user runner stands for the runners of GitHub.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh

RECIPES=examples/recipes

# commands TITLE NUMBER: prints that block of commands of a recipe.
commands() {
	sed -n "/^## $1/,/^## /p" $RECIPES/README.md | awk -v RS= -v n="$2" '/^    / && ++block == n'
}

in_shop() { # in_shop SCRIPT
	ann sh -ec "PATH=\$HOME/.local/bin:\$PATH; cd shop; $1"
}

# step NAME [VARIABLE=VALUE…]: runs that step of the workflow in the runner's checkout. It replaces the previews'
# domain with localhost, whose names get their certificates from the cluster's own CA.
step() {
	script=$(sed -n "/- name: $1\$/,/^\$/p" "$RECIPES/github.yml" | sed '1,/run: |/d; s/preview.example.com/localhost/')
	[ -n "$script" ] || bail "the workflow has no step $1"
	shift
	on m4 setpriv --reuid runner --regid runner --init-groups env -C /home/runner/shop HOME=/home/runner USER=runner \
		GITHUB_PATH=/home/runner/path PATH="$(cat "$runner/path" 2>/dev/null || echo /bin):/usr/bin" PREVIEW=pr-7 "$@" \
		bash -ec "$script" </dev/null
}

# new_runner KEY-FILE PAGE: a new home directory, with a checkout whose site has that page.
new_runner() {
	rm -rf "$runner"
	mkdir "$runner"
	cp -r "$home/shop" "$runner"
	rm "$runner/shop/.env" "$runner/shop/"*.conf
	echo "$2" >"$runner/shop/index.html"
	on m4 chown -R runner: /home/runner
	step Connect PLOYZ_KEY="$(cat "$home/shop/$1")" SSH_KEY="$(cat "$work/ci")" KNOWN_HOSTS="$(cat "$home/.ssh/known_hosts")" \
		HOSTS=ssh://ci@entrance.example.com RELEASE=http://127.0.0.1:8000
}

page() { # page HOST
	outside curl -sS --fail --noproxy '*' --max-time 20 -H "Host: $1" http://10.9.0.1/ 2>&1
}

preview() { # preview [CURL-OPTION…]
	outside curl -sS --fail --insecure --noproxy '*' --max-time 20 --connect-to ::10.9.0.1:443 "$@" https://pr-7.localhost/ 2>&1
}

# merge FILE…: the project's Compose file gets the keys of these recipes.
merge() {
	printf 'name: shop\ninclude: [{path: [project.yaml%s]}]\n' "$(printf ', %s' "$@")" >"$home/shop/compose.yaml"
}

restore() { # restore TABLE
	in_shop "$(commands 'A nightly dump' 2 | sed "s/ orders / $1 /")"
}

rows() { # rows TABLE…: prints the number of rows of each.
	for table; do
		sql "SELECT count(*) FROM $table"
	done | xargs
}

sql() {
	ctl exec shop/db -- psql -U postgres -Atc "$1"
}

LAB_BARE=yes lab_begin
workstation_start
runner=$(lab_root m4)/home/runner
server m1 12
server m2 12
account m1 root
account m2 root
on m1 hostname entrance
on m2 hostname home
name entrance.example.com 10.9.0.1 m4
name home.lan 10.9.0.2 m4
nsenter --target "$(lab_pid m2/init)" --net nft -f - <<'END' || bail 'cannot close the ports of m2'
table inet router {
	chain inbound {
		type filter hook prerouting priority -150
		iifname eth0 ip saddr 10.9.0.4 tcp dport 22 accept
		iifname eth0 meta l4proto { tcp, udp } ct state new drop
	}
}
END
{ lab_apt m4 update && lab_apt m4 install docker.io; } >"$work/out" 2>&1 || bail "$(cat "$work/out")"
on m4 usermod --append --groups docker ann
on m4 useradd --groups docker runner

mkdir "$home/shop"
cp $RECIPES/*.yaml $RECIPES/restore-table /bin/busybox "$home/shop"
echo first >"$home/shop/index.html"
echo DB_PASSWORD=secret >"$home/shop/.env"
printf 'FROM scratch\nCOPY busybox index.html /www/\n' >"$home/shop/Dockerfile"
cat >"$home/shop/project.yaml" <<'END'
services:
  web:
    build: .
    command: [/www/busybox, httpd, -f, -p, "3000", -h, /www]
    stop_grace_period: 1s
    x-ployz:
      routes: [{http: {port: 3000, hosts: [shop.example.com]}}]
  db:
    image: postgres:17
    user: postgres
    command: sh -c 'printf %s "$$PASSWORD" >/tmp/password; PGDATABASE=unused exec start-postgres'
    stop_signal: SIGINT
    environment: {PGDATA: /var/lib/postgresql/17, PGUSER: postgres, PASSWORD: "${DB_PASSWORD:?}",
      POSTGRES_PASSWORD_FILE: /tmp/password}
    healthcheck: {test: [CMD, pg_isready]}
    volumes: ["data:/var/lib/postgresql"]
volumes:
  data:
END
merge home.yaml
on m4 chown -R ann: /home/ann/shop

# --- the home server

ok_or_bail 'the machine at home joins' in_shop "$(commands 'A home server' 1)"
# The image of the feed reader stands for postgres:17.
on m2 docker import --change 'ENV PATH=/usr/bin' - postgres:17 <"$(examples/feeds/image --tar)" >"$work/out" || bail 'm2 takes no image'
ok_or_bail 'the project is deployed' in_shop "$(commands 'A home server' 2)"
is "$(page shop.example.com)" first 'the rented machine serves it'
is "$(on m1 docker ps --quiet)" '' '  and runs no container'
is "$(outside curl -s --noproxy '*' --max-time 2 http://10.9.0.2/ || echo closed)" closed 'the home has no open port'
lab_reboot m1
ok 'the site returns after a reboot of the entrance' within 120 page shop.example.com
ok '  without a problem' within 120 ctl doctor

# --- the dump

sql 'CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1), (2);
	CREATE TABLE items (id int REFERENCES orders ON DELETE CASCADE);
	CREATE SCHEMA archive; CREATE TABLE archive.orders AS SELECT 9;
	CREATE TABLE events (id int) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF events DEFAULT;
	INSERT INTO events VALUES (1)' >/dev/null
merge home.yaml dump.yaml
ok_or_bail 'the job makes a dump' in_shop "$(commands 'A nightly dump' 1)"
sql 'DELETE FROM orders WHERE id = 1; INSERT INTO items VALUES (2)' >/dev/null
ok 'one table is restored' restore orders
is "$(rows orders items archive.orders)" '2 1 1' '  and the others keep their rows'
run restore events
like "$code $(rows events) $err" '^1 1 cannot restore events' 'a partitioned table is refused'
sql 'ALTER TABLE orders ADD CONSTRAINT late CHECK (id > 1) NOT VALID; INSERT INTO orders VALUES (3)' >/dev/null
run restore orders
is "$code $(rows orders)" '3 3' 'a restore that fails changes nothing'

# --- GitHub Actions

ssh-keygen -q -t ed25519 -N '' -f "$work/ci"
on m1 useradd --create-home --password '*' ci
echo "restrict,command=\"ployzctl context serve\" $(cat "$work/ci.pub")" |
	on m1 su ci -c 'mkdir ~/.ssh && cat >~/.ssh/authorized_keys'
start "$work/httpd.log" nsenter --target "$(lab_pid m4/init)" --net busybox httpd -f -p 127.0.0.1:8000 -h "$BUILD/dist"
ok_or_bail 'the keys are made' in_shop "$(commands 'Deploys and previews' 1)"

ok_or_bail 'the job of a pull request connects' new_runner preview.conf proposed
ok 'it makes a preview' step Preview LOGINS=ann:sesame
is "$(preview --user ann:sesame) $(page shop.example.com)" 'proposed first' '  with its own code'
like "$(preview)" 401 '  and a password'
ok 'a second run updates it' step Preview LOGINS=ann:sesame
run step Deploy
like "$code $(page shop.example.com)" '^[1-9][0-9]* first$' 'its key cannot deploy to production'
ok 'it removes the preview' step 'Remove the preview'
unlike "$(ctl volume ls)" pr-7 '  with its volumes'

ok_or_bail 'the job of a push connects' new_runner production.conf second
ok 'it deploys without .env' step Deploy
is "$(page shop.example.com) $(rows orders)" 'second 3' '  and the new code has the data'
ok '  and the dump' ctl schedule run shop/dump
is "$(on m1 docker ps --quiet)" '' '  and still runs at home'
done_testing
