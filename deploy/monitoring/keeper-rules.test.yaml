# Run with: promtool test rules keeper-rules.test.yaml
#
# Each test also has series that must not alert, and checks that no alert fires early.
rule_files: [keeper-rules.yaml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="keeper",instance="a"}
        values: 1 0x20
      - series: up{job="keeper",instance="b"}
        values: 1x20
      - series: up{job="other",instance="c"}
        values: 0x20
    alert_rule_test:
      - { alertname: KeeperDown, eval_time: 4m, exp_alerts: [] }
      - alertname: KeeperDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: keeper, severity: critical, instance: a }
            exp_annotations:
              summary: "Prometheus cannot scrape the Keeper a."
              runbook_url: docs/operate/alerts.md#keeperdown
  - interval: 1m
    input_series:
      - series: keeper_backend_up{job="keeper",instance="a",backend="Vault"}
        values: 1 0x20
      - series: keeper_backend_up{job="keeper",instance="a",backend="Redis"}
        values: 1x20
    alert_rule_test:
      - { alertname: KeeperBackendUnreachable, eval_time: 1m, exp_alerts: [] }
      - alertname: KeeperBackendUnreachable
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: keeper, severity: critical, instance: a, backend: Vault }
            exp_annotations:
              summary: "The Keeper a cannot reach Vault."
              runbook_url: docs/operate/alerts.md#keeperbackendunreachable
  - interval: 1m
    input_series:
      - series: keeper_http_requests_total{job="keeper",status="500"}
        values: 0+10x30
      - series: keeper_http_requests_total{job="keeper",status="200"}
        values: 0+90x30
      - series: keeper_http_requests_total{job="keeper-2",status="503"}
        values: 0+1x30
      - series: keeper_http_requests_total{job="keeper-2",status="404"}
        values: 0+99x30
    alert_rule_test:
      - { alertname: KeeperApiErrors, eval_time: 9m, exp_alerts: [] }
      - alertname: KeeperApiErrors
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "More than 5% of the requests to the Keeper's API fail."
              runbook_url: docs/operate/alerts.md#keeperapierrors
  - interval: 1m
    input_series:
      - series: keeper_reaper_lease_held{job="keeper",instance="a"}
        values: 1 0x40
      - series: keeper_reaper_lease_held{job="keeper",instance="b"}
        values: 0x40
      - series: keeper_reaper_lease_held{job="keeper-2",instance="c"}
        values: 1x40
      - series: keeper_reaper_lease_held{job="keeper-2",instance="d"}
        values: 0x40
    alert_rule_test:
      - { alertname: KeeperNoReaper, eval_time: 29m, exp_alerts: [] }
      - alertname: KeeperNoReaper
        eval_time: 33m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "No Keeper instance runs the cleanup."
              runbook_url: docs/operate/alerts.md#keepernoreaper
  - interval: 1m
    input_series:
      - series: keeper_agents{job="keeper",instance="a",status="active"}
        values: 10x40
      - series: keeper_agents{job="keeper",instance="b",status="active"}
        values: 10x40
      - series: keeper_agents{job="keeper",instance="a",status="pending"}
        values: 50x40
      - series: keeper_grpc_streams_active{job="keeper",instance="a"}
        values: 6 3x40
      - series: keeper_grpc_streams_active{job="keeper",instance="b"}
        values: 4x40
    alert_rule_test:
      - { alertname: KeeperAgentsDisconnected, eval_time: 29m, exp_alerts: [] }
      - alertname: KeeperAgentsDisconnected
        eval_time: 33m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "3 agents are not connected."
              runbook_url: docs/operate/alerts.md#keeperagentsdisconnected
  - interval: 1m
    input_series:
      - series: keeper_agent_certificates_expiring{job="keeper",instance="a"}
        values: 0 2x30
    alert_rule_test:
      - { alertname: KeeperAgentCertificatesExpiring, eval_time: 14m, exp_alerts: [] }
      - alertname: KeeperAgentCertificatesExpiring
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "2 agents have not renewed a certificate that expires within 12 hours."
              runbook_url: docs/operate/alerts.md#keeperagentcertificatesexpiring
  - interval: 1m
    input_series:
      - series: keeper_certificate_expiry_timestamp_seconds{job="keeper",instance="a",certificate="api"}
        values: 1123200x90
      - series: keeper_certificate_expiry_timestamp_seconds{job="keeper",instance="a",certificate="bootstrap"}
        values: 1296000x90
    alert_rule_test:
      - { alertname: KeeperCertificateExpiring, eval_time: 59m, exp_alerts: [] }
      - alertname: KeeperCertificateExpiring
        eval_time: 63m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning, instance: a, certificate: api }
            exp_annotations:
              summary: "The api certificate of the Keeper a expires within 14 days."
              runbook_url: docs/operate/alerts.md#keepercertificateexpiring
  - interval: 1m
    input_series:
      - series: keeper_incarnations{job="keeper",status="error_locked"}
        values: 0 2x30
      - series: keeper_incarnations{job="keeper",status="destroy_failed"}
        values: 0x30
      - series: keeper_incarnations{job="keeper",status="ready"}
        values: 5x30
    alert_rule_test:
      - { alertname: KeeperIncarnationsFailed, eval_time: 14m, exp_alerts: [] }
      - alertname: KeeperIncarnationsFailed
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning, status: error_locked }
            exp_annotations:
              summary: "2 incarnations have the status error_locked."
              runbook_url: docs/operate/alerts.md#keeperincarnationsfailed
  - interval: 1m
    input_series:
      - series: keeper_incarnation_drift_checks{job="keeper",status="clean"}
        values: 5x30
      - series: keeper_incarnation_drift_checks{job="keeper",status="drifted"}
        values: 0 2x30
      - series: keeper_incarnation_drift_checks{job="keeper",status="unchecked"}
        values: 0 3x30
    alert_rule_test:
      - { alertname: KeeperDriftFound, eval_time: 14m, exp_alerts: [] }
      - { alertname: KeeperDriftUnchecked, eval_time: 14m, exp_alerts: [] }
      - alertname: KeeperDriftFound
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "The hosts of 2 incarnations have drifted."
              runbook_url: docs/operate/alerts.md#keeperdriftfound
      - alertname: KeeperDriftUnchecked
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "The last drift check of 3 incarnations was incomplete."
              runbook_url: docs/operate/alerts.md#keeperdriftunchecked
  - interval: 1m
    input_series:
      - series: keeper_schedules_skipped{job="keeper"}
        values: 0 2x30
    alert_rule_test:
      - { alertname: KeeperSchedulesSkipped, eval_time: 14m, exp_alerts: [] }
      - alertname: KeeperSchedulesSkipped
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: keeper, severity: warning }
            exp_annotations:
              summary: "2 schedules started no batch job when they were due."
              runbook_url: docs/operate/alerts.md#keeperschedulesskipped
