services:
  web:
    user: "7:7"
    working_dir: /tmp
    environment: {COLOUR: blue}
    ulimits: {core: 12345}
    cap_drop: [CHOWN]
    volumes: ["./other-page:/page:ro", "notes:/notes:ro"]
    dns_opt: ["attempts:4"]
    extra_hosts: ["db:192.0.2.77"]
    ports: ["8102:8080", "8105:8080/udp"]
  db:
    ports: !reset null
  cache:
    image: stand-in:1
    entrypoint: [/stand-in, serve, planted, cache, "", ""]
