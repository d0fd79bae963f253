# A port on loopback, a UDP port, and the port of a database.
services:
  web:
    image: box:1
    restart: always
    command:
      - sh
      - -c
      - |
        /usr/bin/perl -e 'socket S, 2, 2, 0; bind S, pack "Sna12", 2, 7000;
          send S, "$$ENV{SAY} $$text", 0, $$peer while $$peer = recv S, $$text, 99, 0' &
        httpd -p 0.0.0.0:5432 -h /www
        exec serve
    environment: {SAY: v1}
    ports: ["127.0.0.1:8017:8080", "8018:7000/udp", "5432:5432"]
