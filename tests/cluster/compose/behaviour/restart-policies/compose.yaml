# Each restart policy, and a service without one.
x-web: &web {image: "box:1", environment: {SAY: v1}}
services:
  always: {<<: *web, restart: always, ports: ["8027:8080"]}
  unless-stopped: {<<: *web, restart: unless-stopped, ports: ["8028:8080"]}
  on-failure: {<<: *web, restart: on-failure, ports: ["8029:8080"]}
  never: {<<: *web, restart: "no", ports: ["8030:8080"]}
  never-crashed: {<<: *web, restart: "no", ports: ["8031:8080"]}
  absent: {<<: *web, ports: ["8032:8080"]}
