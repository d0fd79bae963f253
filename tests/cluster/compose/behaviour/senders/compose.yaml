# The address that a service sees of its client, on an ordinary port and with `mode: host`.
services:
  web:
    image: box:1
    restart: always
    environment: {SAY: v1}
    ports: ["8015:8080", {target: 8080, published: 8016, mode: host}]
