# The database has only an internal network. The web server has a second one.
services:
  db:
    image: box:1
    restart: always
    environment: {SAY: db v1}
    networks: [back]
    ports: ["8020:8080"]
  web:
    image: box:1
    restart: always
    environment: {SAY: web, ASK: "http://db:8080/"}
    networks: [back, front]
    ports: ["8021:8080"]
networks:
  back: {internal: true}
  front: {}
