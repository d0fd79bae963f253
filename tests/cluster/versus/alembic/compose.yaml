# gunicorn and PostgreSQL. Alembic migrates the schema before each release starts.
x-app: &app
  build: app
  environment:
    DATABASE_URL: postgresql://notes:example@db/notes

services:
  web:
    <<: *app
    restart: unless-stopped
    ports: ["80:8000"]
    depends_on:
      db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}

  migrate:
    <<: *app
    command: alembic upgrade head
    depends_on:
      db: {condition: service_healthy}

  db:
    image: versus-postgres:1
    user: postgres
    command: [start-postgres]
    stop_signal: SIGINT
    restart: unless-stopped
    environment:
      PGDATA: /var/lib/postgresql/data
      PGUSER: notes
      PGDATABASE: notes
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
      TZ: UTC
    secrets: [db-password]
    volumes:
      - db:/var/lib/postgresql
    healthcheck:
      test: [CMD, pg_isready]
      interval: 5s
      timeout: 5s
      retries: 5

secrets:
  db-password:
    file: db-password.txt

volumes:
  db:
