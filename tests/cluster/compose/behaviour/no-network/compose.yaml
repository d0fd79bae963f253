# A service without a network.
services:
  worker:
    image: box:1
    restart: always
    network_mode: none
    environment: {SAY: v1}
