# The health check passes only after a job that needs the running service.
services:
  web:
    image: box:1
    restart: always
    environment: {SAY: v1}
    volumes: ["data:/data"]
    ports: ["8011:8080"]
    healthcheck: {test: [CMD, test, -s, /data/installed], interval: 2s, retries: 3}
  install:
    image: box:1
    command: [sh, -c, 'until fetch web | grep v1; do sleep 1; done; echo v1 >/data/installed']
    volumes: ["data:/data"]
    depends_on: [web]
volumes: {data: {}}
