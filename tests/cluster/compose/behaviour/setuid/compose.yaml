# A setuid program and one with a file capability, without and with the line that convert names.
services:
  plain:
    image: box:1
    restart: always
    user: ada
    environment: {SAY: v1}
  allowed:
    image: box:1
    restart: always
    user: ada
    environment: {SAY: v1}
    x-ployz: {new_privileges: true}
