# Secrets, configs and a mounted file. The change selects another secret, and edits the file.
services:
  web:
    image: box:1
    restart: always
    secrets: [{source: v1, target: password}, token]
    configs: [{source: inline, target: /etc/inline.conf}, motd]
    volumes: ["./page.txt:/data/page:ro"]
    ports: ["8025:8080"]
secrets:
  v1: {file: ./first.txt}
  v2: {file: ./second.txt}
  token: {environment: TOKEN}
configs:
  inline: {content: "level=${LEVEL}\n"}
  motd: {file: ./page.txt}
