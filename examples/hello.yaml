# Two services: `web` behind the gateway, and `greeter`, which web calls by name.
# examples/image builds the image on the machine.
namespace: hello
services:
  web:
    image: ployz-hello:1
    replicas: 2
    env: {SAY: Hello, ASK: "http://greeter:8080/"}
    ports:
      http: {port: 8080}
    routes:
      - http: {port: http, hosts: [hello.localhost]}
    ready:
      http: {port: http, path: /health.txt}
      interval: 500ms
    stop_grace: 1s
    depends_on: [greeter]
  greeter:
    image: ployz-hello:1
    replicas: 2
    env: {SAY: Greetings}
    ports:
      http: {port: 8080}
    ready:
      http: {port: http, path: /health.txt}
      interval: 500ms
    stop_grace: 1s
