# Miniflux behind nginx, for both `ployzctl deploy` and `docker compose up`. README.md has the commands.
x-database: &database
  DATABASE_URL: postgres://miniflux:${DB_PASSWORD:?}@db/miniflux?sslmode=disable&connect_timeout=5

services:
  proxy:
    image: ployz-feeds:1
    command: [nginx]
    stop_signal: SIGQUIT
    restart: unless-stopped
    ports: ["${PORT:-80}:8080"]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
    depends_on: [web]

  web:
    build: .
    restart: unless-stopped
    environment: *database
    deploy:
      replicas: 2
    depends_on:
      migrate: {condition: service_completed_successfully}

  # The database has no health check, so the migration repeats until it can connect.
  migrate:
    build: .
    command: sh -c 'until miniflux -run-cleanup-tasks; do sleep 1; done'
    environment:
      <<: *database
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD: ${ADMIN_PASSWORD:?}
    depends_on: [db]

  db:
    image: ployz-feeds:1
    user: postgres
    # DB_DELAY imitates a database that needs that many seconds to start.
    command: sh -c 'sleep ${DB_DELAY:-0}; printf %s "$$PASSWORD" >/tmp/password; exec start-postgres'
    stop_signal: SIGINT
    restart: unless-stopped
    environment:
      PGDATA: /var/lib/postgresql/data
      PGUSER: miniflux
      PGDATABASE: miniflux
      PASSWORD: ${DB_PASSWORD:?}
      POSTGRES_PASSWORD_FILE: /tmp/password
    volumes:
      - data:/var/lib/postgresql

volumes:
  data:
