# A sidecar writes to the volume of a web server, and ignores SIGTERM.
services:
  web:
    image: box:1
    restart: always
    command: [sh, -c, 'echo v1 >/data/web; exec serve']
    volumes: ["data:/data"]
    ports: ["8013:8080"]
  cron:
    image: box:1
    restart: always
    stop_grace_period: 2s
    command: [sh, -c, 'while :; do echo v1 $$(cat /data/web) >/data/new; mv /data/new /data/cron; sleep 1; done']
    volumes: ["data:/data"]
volumes: {data: {}}
