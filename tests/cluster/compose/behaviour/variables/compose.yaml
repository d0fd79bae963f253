# Variables from .env, from an env_file and from the file itself. The change is only to the first two.
services:
  web:
    image: box:1
    restart: always
    env_file: [web.env, {path: absent.env, required: false}]
    environment:
      SAY: ${RELEASE} ${ABSENT:-default} ${EMPTY-unused}. $$literal
      T_BOTH: from the file
      T_PASSED:
      T_NUMBER: 0.50
    ports: ["${PORT}:8080"]
