name: hello
services:
  web:
    image: ployz-hello:1
    environment: {ASK: "http://greeter:8080/"}
    ports: ["80:8080"]
    depends_on: [greeter]
    x-ployz: {replicas: 2}
  greeter:
    image: ployz-hello:1
    environment: [SAY=Greetings]
    deploy: {replicas: 2}
