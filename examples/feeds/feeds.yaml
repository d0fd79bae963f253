# Miniflux, a feed reader, with its PostgreSQL database. README.md has the commands that deploy it.
namespace: feeds
services:
  web:
    image: ployz-feeds:1
    replicas: 3
    user: nobody
    command: [miniflux]
    env:
      LISTEN_ADDR: 0.0.0.0:8080
      BASE_URL: http://feeds.localhost/
      DATABASE_URL: host=db user=miniflux dbname=miniflux sslmode=disable connect_timeout=5
      PGPASSWORD: {secret: db-password}
      # Only pre_deploy creates the administrator: replicas that start together would each try to.
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD: {secret: admin-password}
      POLLING_FREQUENCY: 60
    ports:
      http: {port: 8080}
    routes:
      - http: {port: http, hosts: [feeds.localhost]}
    ready:
      http: {port: http, path: /healthcheck}
    depends_on: [db]
    # Migrates the database and creates the administrator if there is none. Miniflux then needs a task that ends, and
    # the cleanup is one that it also runs by itself every day.
    pre_deploy:
      command: [env, RUN_MIGRATIONS=1, CREATE_ADMIN=1, miniflux, -run-cleanup-tasks]
  db:
    image: ployz-feeds:1
    user: postgres
    command: [start-postgres]
    # On SIGTERM, PostgreSQL would wait for its clients to disconnect.
    stop_signal: SIGINT
    env:
      PGDATA: /var/lib/postgresql/data
      PGUSER: miniflux
      PGDATABASE: miniflux
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    files:
      /run/secrets/db-password: {secret: db-password}
    ports:
      sql: {port: 5432}
    ready:
      exec: [pg_isready, --host, 127.0.0.1]
      start_period: 1m
    mounts:
      - {volume: data, target: /var/lib/postgresql}
volumes:
  data:
