# After the change, the migration fails. It must not get a second attempt.
services:
  migrate:
    image: box:1
    command: [sh, -c, 'echo $$SAY >>/data/runs; [ $$SAY != v2 ]']
    environment: {SAY: v1}
    volumes: ["${STORAGE}/job-fails:/data"]
  web:
    image: box:1
    restart: always
    environment: {SAY: v1}
    ports: ["8009:8080"]
    depends_on: {migrate: {condition: service_completed_successfully}}
  viewer:
    image: box:1
    restart: always
    volumes: ["${STORAGE}/job-fails:/data:ro"]
    ports: ["8010:8080"]
