# Each of two peers is healthy only while it reaches the other by name.
services:
  left:
    image: box:1
    restart: always
    environment: {SAY: left v1, ASK: "http://right:8080/"}
    ports: ["8002:8080"]
    healthcheck: {test: [CMD, fetch, right], interval: 2s, retries: 60}
  right:
    image: box:1
    restart: always
    environment: {SAY: right v1, ASK: "http://left:8080/"}
    ports: ["8003:8080"]
    healthcheck: {test: [CMD, fetch, left], interval: 2s, retries: 60}
