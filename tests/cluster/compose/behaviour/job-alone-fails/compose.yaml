# No service waits for this job, which has no `restart`, and fails after the change. It must not get a second attempt.
services:
  import:
    image: box:1
    command: [sh, -c, 'echo $$SAY >>/data/runs; [ $$SAY != v2 ]']
    environment: {SAY: v1}
    volumes: ["data:/data"]
  web:
    image: box:1
    restart: always
    volumes: ["data:/data:ro"]
    ports: ["8034:8080"]
volumes: {data: {}}
