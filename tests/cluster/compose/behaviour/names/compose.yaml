# The other names of a service. The change renames an alias.
services:
  data_base:
    image: box:1
    restart: always
    container_name: names-container
    hostname: vault
    environment: {SAY: db}
    networks: {default: {aliases: [store-v1, db.example.test]}}
  web:
    image: box:1
    restart: always
    hostname: front
    domainname: example.test
    links: ["data_base:linked"]
    extra_hosts: ["partner.test:192.0.2.2"]
