# Prometheus alert rules for `ployzctl metrics --listen`, scraped by a job named ployz.
groups:
  - name: ployz
    rules:
      - alert: PloyzMetricsDown
        expr: up{job="ployz"} == 0 or ployz_scrape_errors > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The metrics are missing or incomplete; see the log of `ployzctl metrics`."
      - alert: PloyzServiceDown
        expr: ployz_service_replicas_ready == 0 and ployz_service_replicas_wanted > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.service }} has no ready replica; run `ployzctl ps {{ $labels.namespace }}`."
      - alert: PloyzServiceDegraded
        expr: 0 < ployz_service_replicas_ready < ployz_service_replicas_wanted
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.service }} lacks replicas; run `ployzctl ps {{ $labels.namespace }}`."
      - alert: PloyzServiceErrors
        expr: sum without (machine, port, code) (rate(ployz_service_responses_total{code="5xx"}[5m]))
          > 0.05 * sum without (machine, port) (rate(ployz_service_requests_total[5m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Over 5 % of the requests fail; run `ployzctl logs {{ $labels.namespace }}/{{ $labels.service }}`."
      - alert: PloyzInstanceRestarting
        expr: increase(ployz_instance_restarts_total[15m]) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.id }} keeps restarting; run `ployzctl logs {{ $labels.namespace }}/{{ $labels.service }}`."
      - alert: PloyzInstanceMemory
        expr: ployz_instance_memory_bytes > 0.9 * ployz_instance_memory_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.id }} is near its memory limit; run `ployzctl top {{ $labels.namespace }}`."
      - alert: PloyzMachineDown
        expr: ployz_machine_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Machine {{ $labels.machine }} does not answer; run `ployzctl doctor`."
      - alert: PloyzDiskFilling
        expr: ployz_machine_disk_free_bytes < 0.1 * ployz_machine_disk_bytes or ployz_machine_image_disk_free_bytes < 0.1 * ployz_machine_image_disk_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.machine }} is 90 % full; run `ployzctl doctor` to see what takes the room."
      - alert: PloyzStoreDown
        expr: ployz_store_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The store does not answer; run `ployzctl quorum show`."
      - alert: PloyzStoreFilling
        expr: ployz_store_bytes > 0.8 * ployz_store_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Stream {{ $labels.stream }} is 80 % full; run `ployzctl store usage`."
      - alert: PloyzDeployStuck
        expr: time() - ployz_deploy_open_timestamp_seconds > 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A deploy has been open for an hour; run `ployzctl deploy ls {{ $labels.namespace }}`."
      - alert: PloyzCertificateExpiring
        expr: ployz_certificate_usable == 0 or ployz_certificate_expiry_timestamp_seconds - time()
          < (ployz_certificate_expiry_timestamp_seconds - ployz_certificate_start_timestamp_seconds) / 6
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.host }} is missing or expires soon; run `ployzctl cert ls`."
      - alert: PloyzStandbyOld
        expr: time() - max without (machine) (ployz_standby_timestamp_seconds) > 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The standby of {{ $labels.namespace }}/{{ $labels.volume }} is over a day old; refresh it with `ployzctl volume standby`."
      - alert: PloyzScheduleFailing
        expr: ployz_schedule_failing == 1 or time() - ployz_schedule_next_timestamp_seconds > 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} has failed or is overdue; run `ployzctl schedule show {{ $labels.schedule }}`."
      - alert: PloyzProblems
        expr: ployz_problems > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has problems; run `ployzctl doctor`."
