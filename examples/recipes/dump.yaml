# Adds a nightly dump to a project whose service db runs PostgreSQL. README.md has the commands.
services:
  db:
    volumes: ["dumps:/dumps:ro"]
  dump:
    image: postgres:17 # the same as that of db
    command: sh -c 'pg_dump --format custom --file /dumps/new && mv /dumps/new /dumps/shop.dump'
    environment:
      PGHOST: db
      PGUSER: postgres
      PGPASSWORD: ${DB_PASSWORD:?}
      PGDATABASE: postgres # the database of your application; only this one is dumped
    volumes: ["dumps:/dumps"]
    tmpfs: [/var/lib/postgresql/data] # so that the image's VOLUME does not count as data
    x-ployz:
      schedule: {cron: "30 1 * * *", timeout: 45m}
volumes:
  dumps:
