# A Git server and a voice chat behind the same proxy.
name: team
networks:
  proxy:
    external: true
services:
  server:
    image: app:1
    pull_policy: never
    restart: always
    networks: [default, proxy]
    volumes:
      - ./gitea:/data
      - /etc/timezone:/etc/timezone:ro
      - /etc/localtime:/etc/localtime:ro
    ports:
      - "3000:8080"
      - "2222:22"
    x-ployz:
      routes: [{http: {port: 8080, hosts: [git.example], tls: local, plain: serve}}]
  mumble-server:
    image: app:1
    pull_policy: never
    restart: on-failure
    volumes:
      - ./data/mumble:/data
    ports:
      - "64738:8080"
      - "64738:64738/udp"
