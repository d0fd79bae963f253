# gunicorn, a Redis primary with its replica, and three Sentinels. Every release replaces the Sentinels too.
x-redis: &redis
  image: versus-redis:1
  user: redis
  restart: always

x-sentinel: &sentinel
  build: {context: app, dockerfile: Dockerfile.sentinel}
  restart: always
  depends_on: [primary, replica]

services:
  web:
    build: app
    restart: always
    ports: ["80:8000"]
    depends_on: [sentinel-1, sentinel-2, sentinel-3]

  primary:
    <<: *redis
    command: redis-server --protected-mode no --dir /data --appendonly yes --enable-debug-command yes --replica-announce-ip primary
    volumes:
      - primary:/data

  replica:
    <<: *redis
    command: >-
      redis-server --protected-mode no --dir /data --appendonly yes --enable-debug-command yes --replica-announce-ip replica
      --replicaof primary 6379
    volumes:
      - replica:/data
    depends_on: [primary]

  sentinel-1: *sentinel
  sentinel-2: *sentinel
  sentinel-3: *sentinel

volumes:
  primary:
  replica:
