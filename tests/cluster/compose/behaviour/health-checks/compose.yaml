# The interval and retries of a healthcheck after the start, those of an image, and a check that never returns.
x-usual: &usual {build: ., restart: always, tmpfs: [/run/checks], environment: {SAY: v1}}
services:
  tolerant:
    <<: *usual
    healthcheck: {test: [CMD, sh, /check, "4", "9999", "false"], interval: 3s, retries: 1000}
  strict:
    <<: *usual
    healthcheck: {test: "[ ! -e /run/checks/ill ]", interval: 3s, retries: 1}
  stuck:
    <<: *usual
    healthcheck: {test: [CMD, sh, /check, "2", "2", sleep, "86400"], interval: 3s, timeout: 3s, retries: 3}
  inherited: *usual
  served:
    <<: *usual
    ports: ["8035:8080"]
    healthcheck: {test: "true", interval: 2s, timeout: 2s, retries: 2}
