# The host path does not exist before the first deploy.
services:
  web:
    image: box:1
    restart: always
    command: [sh, -c, 'echo v1 >/data/v1; exec serve']
    volumes: ["${STORAGE}/absent/below:/data"]
    ports: ["8014:8080"]
