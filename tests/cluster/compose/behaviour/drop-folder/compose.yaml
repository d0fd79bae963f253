# The operator puts a file into a directory of the project, which was absent at first.
services:
  web:
    image: box:1
    restart: always
    volumes: ["./inbox:/data"]
    ports: ["8022:8080"]
