# The dependency opens its port only after the dependent has run.
services:
  server:
    image: box:1
    restart: always
    command: [sh, -c, 'until fetch agent; do sleep 1; done; exec serve']
    environment: {SAY: server, ASK: "http://agent:8080/"}
    ports: ["8004:8080"]
  agent:
    image: box:1
    restart: always
    environment: {SAY: v1}
    depends_on: [server]
