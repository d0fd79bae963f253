# Tests the comparison: only Compose also reads only-compose.yaml, so no plan can name these differences. The
# warning that port 8104 has only IPv4 must not count for port 8105.
services:
  web:
    image: stand-in:1
    restart: always
    environment: {COLOUR: red}
    expose: [8080]
    ports: ["8104:8080/udp"]
    volumes: ["./page:/page:ro", "notes:/notes"]
  db:
    image: stand-in:1
    restart: always
    expose: [8080]
    ports: ["8102:8080"]
volumes:
  notes:
