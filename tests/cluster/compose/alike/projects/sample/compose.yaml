# Has what the other projects lack: private files, a volume that a job sees first, ssh, IPv6, a route beside another port,
# and the host's network.
services:
  init:
    image: stand-in:1
    volumes: ["data:/mnt/data"]
  node:
    image: stand-in:1
    restart: always
    user: "999:999"
    group_add: ["44"]
    depends_on: {init: {condition: service_completed_successfully}}
    volumes: ["data:/data", "./cookie:/home/node/cookie:ro", "./scripts:/scripts:ro"]
    secrets: [key, {source: key, target: own-key, uid: "999", gid: "999", mode: 0400}]
  git:
    image: stand-in:1
    restart: always
    hostname: forge
    ports: ["8103:3000", "8122:22"]
    x-ployz: {routes: [{http: {port: 3000, hosts: [git.test]}}]}
  mail:
    image: stand-in:1
    restart: always
    ports: ["8125:25", "0.0.0.0:8193:993", "[::]:8193:993", "8153:53/udp", "9000"]
    dns_search: [mail.test]
  monitor:
    image: stand-in:1
    restart: always
    network_mode: host
volumes:
  data:
secrets:
  key: {file: ./key}
