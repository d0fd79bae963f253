# Keeps each service of the project on the machine `home`. README.md has the commands.
services:
  web: &home
    x-ployz: {placement: {machines: [home]}}
  db: *home
