# Tests the comparison: only Compose also reads only-compose.yaml, so no plan can name these differences.
services:
  web:
    image: stand-in:1
    restart: always
    environment: {COLOUR: red}
    expose: [8080]
    volumes: ["./page:/page:ro", "notes:/notes"]
  db:
    image: stand-in:1
    restart: always
    expose: [8080]
    ports: ["8102:8080"]
volumes:
  notes:
