# A help desk with Django, Celery, PostgreSQL and Redis. README.md has the commands.
name: desk

x-app: &app
  build: .
  restart: unless-stopped
  environment:
    SECRET_KEY: ${SECRET_KEY:?}
    DESK_PASSWORD: ${DESK_PASSWORD:?}
    DATABASE_HOST: db
    DATABASE_PASSWORD: ${DB_PASSWORD:?}
    BROKER_URL: redis://redis:6379/0
  volumes:
    - uploads:/uploads
  depends_on: [db, redis]

services:
  web:
    <<: *app
    ports: ["80:8000"]
    deploy:
      replicas: 3
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8000/health"]
      interval: 10s
      timeout: 5s
      retries: 3
    x-ployz:
      pre_deploy: {command: [python, manage.py, migrate]}
      rehearsal_test: {command: [python, smoke.py]}

  worker:
    <<: *app
    command: celery --app desk worker --concurrency 2 --loglevel info

  db:
    image: ployz-feeds:1 # has PostgreSQL
    user: postgres
    command: [start-postgres]
    stop_signal: SIGINT
    restart: unless-stopped
    environment:
      PGDATA: /var/lib/postgresql/data
      PGUSER: desk
      PGDATABASE: desk
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets: [db-password]
    volumes:
      - db:/var/lib/postgresql
    healthcheck:
      test: [CMD, pg_isready]
      interval: 10s
      timeout: 5s
      retries: 5

  redis:
    image: ployz-redis:1
    user: redis
    command: [redis-server, --protected-mode, "no", --save, ""]
    restart: unless-stopped
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 10s
      timeout: 5s
      retries: 5

secrets:
  db-password: {environment: DB_PASSWORD}

volumes:
  db:
  uploads:
