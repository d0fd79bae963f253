# The dependent starts after a migration, and records what it has found.
services:
  migrate:
    image: box:1
    command: [sh, -c, 'sleep 2; echo v1 >>/data/schema']
    volumes: ["data:/data"]
  web:
    image: box:1
    restart: always
    command: [sh, -c, 'cp /data/schema /data/found-v1; exec serve']
    volumes: ["data:/data"]
    ports: ["8006:8080"]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: {}}
