# Two services that share no network.
services:
  one:
    image: box:1
    restart: always
    environment: {SAY: v1}
    networks: [first]
  two:
    image: box:1
    restart: always
    networks: [second]
networks: {first: {}, second: {}}
