# The dependent makes one attempt to reach its dependency, which is slow to start, and records the result.
services:
  db:
    image: box:1
    restart: always
    command: [sh, -c, 'sleep 3; exec serve']
    environment: {SAY: v1}
    healthcheck: {test: [CMD, fetch, 127.0.0.1], interval: 2s, retries: 60}
  web:
    image: box:1
    restart: always
    command: [sh, -c, '[ -e /data/v1 ] || fetch db >/data/v1; exec serve']
    environment: {ASK: "http://db:8080/"}
    volumes: ["data:/data"]
    ports: ["8005:8080"]
    depends_on: {db: {condition: service_healthy}}
volumes: {data: {}}
