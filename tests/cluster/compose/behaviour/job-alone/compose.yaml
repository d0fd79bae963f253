# No service waits for these jobs, and they have no `restart`. The change is to one of them.
services:
  changed:
    image: box:1
    command: [sh, -c, 'echo v1 >>/data/changed']
    volumes: ["data:/data"]
  same:
    image: box:1
    command: [sh, -c, 'echo run >>/data/same']
    volumes: ["data:/data"]
  web:
    image: box:1
    restart: always
    volumes: ["data:/data:ro"]
    ports: ["8008:8080"]
volumes: {data: {}}
