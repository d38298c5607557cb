# Prometheus alert rules for the Keeper. The name of the scrape job must start with "keeper".
groups:
  - name: keeper
    rules:
      - alert: KeeperDown
        expr: up{job=~"keeper.*"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape the Keeper {{ $labels.instance }}."
          runbook_url: docs/operate/alerts.md#keeperdown
      - alert: KeeperBackendUnreachable
        expr: keeper_backend_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The Keeper {{ $labels.instance }} cannot reach {{ $labels.backend }}."
          runbook_url: docs/operate/alerts.md#keeperbackendunreachable
      - alert: KeeperApiErrors
        expr: |
          sum by (job) (rate(keeper_http_requests_total{status=~"5.."}[5m]))
          / sum by (job) (rate(keeper_http_requests_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 5% of the requests to the Keeper's API fail."
          runbook_url: docs/operate/alerts.md#keeperapierrors
      - alert: KeeperNoReaper
        expr: max by (job) (keeper_reaper_lease_held) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "No Keeper instance runs the cleanup."
          runbook_url: docs/operate/alerts.md#keepernoreaper
      - alert: KeeperAgentsDisconnected
        expr: |
          max by (job) (keeper_agents{status="active"}) - sum by (job) (keeper_grpc_streams_active) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents are not connected."
          runbook_url: docs/operate/alerts.md#keeperagentsdisconnected
      - alert: KeeperAgentCertificatesExpiring
        expr: max by (job) (keeper_agent_certificates_expiring) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents have not renewed a certificate that expires within 12 hours."
          runbook_url: docs/operate/alerts.md#keeperagentcertificatesexpiring
      - alert: KeeperCertificateExpiring
        expr: keeper_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of the Keeper {{ $labels.instance }} expires within 14 days."
          runbook_url: docs/operate/alerts.md#keepercertificateexpiring
      - alert: KeeperIncarnationsFailed
        expr: |
          max by (job, status) (keeper_incarnations{status=~"error_locked|migration_failed|destroy_failed"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} incarnations have the status {{ $labels.status }}."
          runbook_url: docs/operate/alerts.md#keeperincarnationsfailed
      - alert: KeeperDriftFound
        expr: max by (job) (keeper_incarnation_drift_checks{status="drifted"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The hosts of {{ $value }} incarnations have drifted."
          runbook_url: docs/operate/alerts.md#keeperdriftfound
      - alert: KeeperDriftUnchecked
        expr: max by (job) (keeper_incarnation_drift_checks{status="unchecked"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The last drift check of {{ $value }} incarnations was incomplete."
          runbook_url: docs/operate/alerts.md#keeperdriftunchecked
      - alert: KeeperSchedulesSkipped
        expr: max by (job) (keeper_schedules_skipped) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} schedules started no batch job when they were due."
          runbook_url: docs/operate/alerts.md#keeperschedulesskipped
