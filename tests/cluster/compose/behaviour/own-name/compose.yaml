# The health check reaches the service by its own name.
services:
  web:
    image: box:1
    restart: always
    environment: {SAY: v1}
    ports: ["8001:8080"]
    healthcheck: {test: [CMD, fetch, web], interval: 2s, retries: 60}
