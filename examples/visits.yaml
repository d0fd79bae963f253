# A service with a volume: each request adds a line to a file, and gets the whole file.
# examples/image builds the image on the machine.
namespace: visits
services:
  book:
    image: ployz-hello:1
    files:
      /www/cgi-bin/index.cgi:
        mode: "0555"
        text: |
          #!/bin/sh
          printf 'Content-Type: text/plain\r\n\r\n'
          echo "a visit to the container at $(hostname -i)" >>/data/visits
          cat /data/visits
    ports:
      http: {port: 8080}
    routes:
      - http: {port: http, hosts: [visits.localhost]}
    ready:
      http: {port: http, path: /health.txt}
      interval: 500ms
    stop_grace: 1s
    mounts:
      - {volume: data, target: /data}
volumes:
  data:
