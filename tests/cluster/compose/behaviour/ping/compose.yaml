# Three kinds of ping, without and with NET_RAW.
services:
  plain:
    image: box:1
    restart: always
    environment: {SAY: v1}
  raw:
    image: box:1
    restart: always
    environment: {SAY: v1}
    cap_add: [NET_RAW]
