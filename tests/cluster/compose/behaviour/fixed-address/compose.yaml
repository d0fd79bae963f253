# One service has the fixed address of another in a variable.
services:
  db:
    image: box:1
    restart: always
    environment: {SAY: v1}
    networks: {default: {ipv4_address: 172.30.0.10}}
  web:
    image: box:1
    restart: always
    environment: {DATABASE: 172.30.0.10}
networks:
  default: {ipam: {config: [{subnet: 172.30.0.0/24}]}}
