# Runs WordPress's cron as a job: `ployzctl deploy -f compose.yaml -f compose.jobs.yaml`.
services:
  cron:
    command: [php, wp-cron.php]
    x-ployz:
      schedule: {every: "${CRON_SECONDS:-60}s", timeout: 10m}
