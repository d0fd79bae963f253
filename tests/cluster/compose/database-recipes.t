#!/bin/sh
# test: long, 60 s; needs: compose postgres-images
# Runs the recipes for a new password and for a major upgrade, as examples/recipes/README.md prints them. Debian's
# PostgreSQL 15 and 17 stand for the images postgres:17 and postgres:18.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/cluster/compose/postgres.sh

RECIPES=examples/recipes
shop=$work/shop

recipe() { # recipe TITLE
	sed -n "/^## $1/,/^## /p" $RECIPES/README.md
}

# follow TITLE NUMBER: runs that block of commands in the project's directory.
follow() {
	script=$(recipe "$1" | sed '/^```yaml/,/^```/d' | awk -v RS= -v n="$2" '/^    / && ++block == n')
	[ -n "$script" ] || bail "the recipe $1 has no block $2"
	(cd "$shop" && PLOYZ_DIR=$cluster_dir sh -ec "$script" </dev/null)
}

yaml() { # yaml TITLE NUMBER
	recipe "$1" | awk -v n="$2" '/^```/ { on = /yaml/ && ++block == n; next } on'
}

use_files() { # use_files FILE…
	printf 'name: shop\ninclude: [{path: [web.yaml%s]}]\n' "$(printf ', %s' "$@")" >"$shop/compose.yaml"
}

deploy_project() {
	(cd "$shop" && ctl deploy "$@" </dev/null)
}

# sql STATEMENT: the application runs it, with its own password.
sql() {
	ctl exec shop/web -- sh -c 'psql "$DATABASE_URL" -qAtc "$1"' sh "$1" </dev/null 2>&1
}

on_db() { # on_db DATABASE STATEMENT
	ctl exec shop/db -- psql -U postgres -d "$1" -qAtc "$2" </dev/null 2>&1
}

opens_with() { # opens_with PASSWORD
	ctl exec shop/web -- psql "postgres://postgres:$1@db/postgres" -c '' </dev/null >/dev/null 2>&1
}

engine_start || bail "$engine_reason"
import_postgres 15 postgres:17 /var/lib/postgresql/data /var/lib/postgresql/data docker &&
	import_postgres 17 postgres:18 /var/lib/postgresql/18/docker /var/lib/postgresql docker || bail 'the engine takes no image'
at_end 'engine_image_rm postgres:17; engine_image_rm postgres:18'
cluster_start
mkdir "$shop"
cp $RECIPES/copy-databases "$shop"
printf 'DB_PASSWORD=first\nTHEME=dark\n' >"$shop/.env"
cat >"$shop/web.yaml" <<'END'
services:
  web:
    image: postgres:17
    command: [httpd, -f, -p, "3000", -h, /tmp]
    stop_grace_period: 1s
    tmpfs: [/var/lib/postgresql/data]
    environment: {DATABASE_URL: "postgres://postgres:${DB_PASSWORD:?}@db/postgres", THEME: "${THEME}"}
    depends_on: [db]
    x-ployz:
      routes: [{http: {port: 3000, hosts: [shop.test]}}]
END
cat >"$shop/db.yaml" <<'END'
services:
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:?}
    volumes: ["data:/var/lib/postgresql/data"]
volumes:
  data:
END
use_files db.yaml
must deploy_project
sql "CREATE TABLE orders (note text); INSERT INTO orders VALUES ('CREATE ROLE postgres;'), ('second'); CREATE ROLE clerk" >/dev/null
on_db postgres 'CREATE DATABASE archive' >/dev/null
on_db archive 'CREATE TABLE old AS SELECT generate_series(1, 1000)' >/dev/null

# --- the password

ok 'the new password is stored' follow 'A new password' 1
is "$(sql 'SELECT count(*) FROM orders')" 2 '  and the site still works'
ok 'the database and the services get it' follow 'A new password' 2
is "$(sql 'SELECT count(*) FROM orders')" 2 '  and the application connects'
ok '  with the new password' opens_with "$(cat "$work/password")"
ok '  and the old one is refused' eval '! opens_with first'
ok '  and the next deploy has nothing to change' eval '(cd "$shop" && ctl plan)'

# --- the upgrade

yaml 'A major upgrade' 1 >"$shop/next.yaml"
use_files db.yaml next.yaml
# The new server lacks this directory, so it refuses the dump.
ctl exec shop/db -- mkdir /tmp/space </dev/null
on_db postgres "CREATE TABLESPACE space LOCATION '/tmp/space'" >/dev/null
run follow 'A major upgrade' 1
exits 1 'a copy fails'
unlike "$out" '^copied' '  and does not claim success'
is "$(on_db postgres 'DROP TABLESPACE space')" '' '  and the old database is writable'
use_files db.yaml
must deploy_project
must ctl route resume shop
must ctl volume rm shop/data-18 --yes
is "$(sql "INSERT INTO orders VALUES ('third')")" '' '  and the site returns'

use_files db.yaml next.yaml
run follow 'A major upgrade' 1
is "$code $(echo "$out" | tail -n 1)" '0 copied' 'the databases are copied' || diag "$err"
like "$(on_db postgres "INSERT INTO orders VALUES ('lost')")" read-only '  and the old one takes no write'
is "$(get_status shop.test /)" 503 '  and visitors get the maintenance page'
yaml 'A major upgrade' 2 >"$shop/db.yaml"
use_files db.yaml
ok 'db gets the new version' follow 'A major upgrade' 2
like "$(sql 'SHOW server_version')" '^17' '  which the application reaches'
is "$(sql "INSERT INTO orders VALUES ('fourth'); SELECT string_agg(note, ' ') FROM orders")" 'CREATE ROLE postgres; second third fourth' \
	'  with its rows'
is "$(on_db archive 'SELECT count(*) FROM old') $(sql '\du clerk' | cut -d '|' -f 1)" '1000 clerk' '  and the other databases and roles'
is "$(get_status shop.test /)" 404 '  and the site answers'
like "$(ctl volume ls shop)" '^shop/data  ' '  and the old volume stays'
done_testing
