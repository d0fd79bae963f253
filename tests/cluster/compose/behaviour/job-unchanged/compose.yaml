# A change of the dependent leaves the job as it is.
services:
  seed:
    image: box:1
    command: [sh, -c, 'echo run >>/data/runs']
    volumes: ["data:/data"]
  web:
    image: box:1
    restart: always
    environment: {SAY: v1}
    volumes: ["data:/data"]
    ports: ["8007:8080"]
    depends_on: {seed: {condition: service_completed_successfully}}
volumes: {data: {}}
