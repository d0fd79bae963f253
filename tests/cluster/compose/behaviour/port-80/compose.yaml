# Port 80 with `mode: host`.
services:
  web:
    image: box:1
    restart: always
    environment: {SAY: v1}
    ports: [{target: 8080, published: 80, mode: host}]
