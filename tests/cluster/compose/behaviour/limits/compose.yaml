# The limits that a service sets, and those of a service that sets none.
services:
  limited:
    image: box:1
    restart: always
    mem_limit: 64m
    cpus: 0.5
    pids_limit: 100
    shm_size: 8m
    ulimits: {nofile: {soft: 500, hard: 600}}
  plain:
    image: box:1
    restart: always
