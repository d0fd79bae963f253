# gunicorn on port 8080, Redis, and a worker that has a port for its metrics and shares a volume with the site.
x-app: &app
  build: app
  restart: always
  volumes:
    - media:/media
  depends_on: [redis]

services:
  web:
    <<: *app
    ports: ["8080:8000"]

  worker:
    <<: *app
    command: python worker.py
    stop_grace_period: 5m
    ports: ["127.0.0.1:9100:9100"]

  redis:
    image: versus-redis:1
    user: redis
    command: redis-server --protected-mode no --dir /data --appendonly yes --maxmemory 64mb
    restart: always
    volumes:
      - redis:/data

volumes:
  media:
  redis:
