# A named and an anonymous volume keep their files, and a new volume gets those of the image.
services:
  web:
    image: box:1
    restart: always
    command: [sh, -c, 'touch /data/v1 /cache/v1; exec serve']
    volumes: ["data:/data", /cache, "site:/www"]
    ports: ["8026:8080"]
volumes: {data: {}, site: {}}
