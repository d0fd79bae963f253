# How the process of a service is started.
services:
  web:
    image: box:1
    restart: always
    user: "1000:1000"
    group_add: ["2000"]
    working_dir: /www
    entrypoint: [sh, -c, 'SAY="$$0 $$1 $$(id -u) $$(id -G) $$PWD $$HOME $$PPID" exec serve']
    command: v1 "two words"
    read_only: true
    init: true
    cap_drop: [ALL]
    ports: ["8023:8080"]
