# nginx with its configuration in the image, gunicorn and PostgreSQL. nginx serves files that the application writes.
services:
  nginx:
    build: nginx
    restart: unless-stopped
    ports: ["80:80"]
    volumes:
      - media:/media
    depends_on: [web]

  web:
    build: app
    restart: unless-stopped
    expose: [8000]
    environment:
      DATABASE_URL: postgresql://notes:example@db/notes
    volumes:
      - media:/media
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
  media:
