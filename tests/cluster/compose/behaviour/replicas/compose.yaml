# The name of a service has the address of each replica. The change adds one.
services:
  app:
    image: box:1
    restart: always
    environment: {SAY: v1}
    deploy: {replicas: 2}
  client:
    image: box:1
    restart: always
