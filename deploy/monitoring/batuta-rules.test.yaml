# Run with: promtool test rules batuta-rules.test.yaml
#
# Each test also has series that must not alert, and checks that no alert fires early.
rule_files: [batuta-rules.yaml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="batuta",instance="a"}
        values: 1 0x20
      - series: up{job="batuta",instance="b"}
        values: 1x20
      - series: up{job="other",instance="c"}
        values: 0x20
    alert_rule_test:
      - { alertname: BatutaDown, eval_time: 4m, exp_alerts: [] }
      - alertname: BatutaDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: batuta, severity: critical, instance: a }
            exp_annotations:
              summary: "Prometheus cannot scrape the Batuta server a."
              runbook_url: docs/operate/alerts.md#batutadown
  - interval: 1m
    input_series:
      - series: batuta_leader{job="batuta",instance="a"}
        values: 1 0x20
      - series: batuta_leader{job="batuta",instance="b"}
        values: 0x20
      - series: batuta_leader{job="batuta-2",instance="c"}
        values: 1x20
      - series: batuta_leader{job="batuta-2",instance="d"}
        values: 0x20
    alert_rule_test:
      - { alertname: BatutaNoActiveServer, eval_time: 4m, exp_alerts: [] }
      - alertname: BatutaNoActiveServer
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: batuta, severity: critical }
            exp_annotations:
              summary: "No Batuta server is active."
              runbook_url: docs/operate/alerts.md#batutanoactiveserver
  - interval: 1m
    input_series:
      - series: batuta_state_writable{job="batuta",instance="a"}
        values: 1 0x20
      - series: batuta_state_writable{job="batuta",instance="b"}
        values: 1x20
    alert_rule_test:
      - { alertname: BatutaStateNotWritable, eval_time: 0m, exp_alerts: [] }
      - alertname: BatutaStateNotWritable
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: batuta, severity: critical, instance: a }
            exp_annotations:
              summary: "a cannot write its state."
              runbook_url: docs/operate/alerts.md#batutastatenotwritable
  - interval: 1m
    input_series:
      - series: batuta_state_write_failures_total{job="batuta",instance="a"}
        values: 0 0 2x20
      - series: batuta_state_write_failures_total{job="batuta",instance="b"}
        values: 7x20
    alert_rule_test:
      - { alertname: BatutaStateWritesFailed, eval_time: 1m, exp_alerts: [] }
      - alertname: BatutaStateWritesFailed
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, instance: a }
            exp_annotations:
              summary: "Writes to the state of a have failed."
              runbook_url: docs/operate/alerts.md#batutastatewritesfailed
      - { alertname: BatutaStateWritesFailed, eval_time: 19m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - series: batuta_controller_crashes_total{job="batuta",instance="a",controller="x"}
        values: _ _ 1x20
      - series: batuta_grpc_panics_total{job="batuta",instance="b"}
        values: 0 0 1x20
      - series: batuta_grpc_panics_total{job="batuta",instance="c"}
        values: 0x20
    alert_rule_test:
      - { alertname: BatutaInternalError, eval_time: 1m, exp_alerts: [] }
      - alertname: BatutaInternalError
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, instance: a }
            exp_annotations:
              summary: "a had an internal error."
              runbook_url: docs/operate/alerts.md#batutainternalerror
          - exp_labels: { job: batuta, severity: warning, instance: b }
            exp_annotations:
              summary: "b had an internal error."
              runbook_url: docs/operate/alerts.md#batutainternalerror
      - { alertname: BatutaInternalError, eval_time: 19m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - series: batuta_audit_events_total{fate="lost",job="batuta",instance="a"}
        values: _ _ 3x20
      - series: batuta_audit_events_total{fate="written",job="batuta",instance="a"}
        values: 0+5x20
    alert_rule_test:
      - { alertname: BatutaAuditEventsLost, eval_time: 1m, exp_alerts: [] }
      - alertname: BatutaAuditEventsLost
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, instance: a, fate: lost }
            exp_annotations:
              summary: "a could not write audit events."
              runbook_url: docs/operate/alerts.md#batutaauditeventslost
      - { alertname: BatutaAuditEventsLost, eval_time: 19m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - series: batuta_git_source_synced{job="batuta",source="fleet"}
        values: 1 0x30
      - series: batuta_git_source_synced{job="batuta",source="other"}
        values: 1x30
    alert_rule_test:
      - { alertname: BatutaGitSourceNotSynced, eval_time: 14m, exp_alerts: [] }
      - alertname: BatutaGitSourceNotSynced
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, source: fleet }
            exp_annotations:
              summary: "The latest commit of git source fleet is not applied."
              runbook_url: docs/operate/alerts.md#batutagitsourcenotsynced
  - interval: 1m
    input_series:
      - series: batuta_notification_target_failing{job="batuta",target="on-call"}
        values: 0 1x30
      - series: batuta_notification_target_failing{job="batuta",target="mail"}
        values: 1x10 0x20
    alert_rule_test:
      - { alertname: BatutaNotificationTargetFailing, eval_time: 14m, exp_alerts: [] }
      - alertname: BatutaNotificationTargetFailing
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, target: on-call }
            exp_annotations:
              summary: "Notifications to target on-call are not delivered."
              runbook_url: docs/operate/alerts.md#batutanotificationtargetfailing
  - interval: 1m
    input_series:
      - series: batuta_expiry_timestamp_seconds{job="batuta",instance="a",kind="tls_certificate",name="port 8443"}
        values: 1123200x90
      - series: batuta_expiry_timestamp_seconds{job="batuta",instance="a",kind="tls_certificate",name="port 8090"}
        values: 1296000x90
    alert_rule_test:
      - { alertname: BatutaCertificateExpiring, eval_time: 59m, exp_alerts: [] }
      - alertname: BatutaCertificateExpiring
        eval_time: 63m
        exp_alerts:
          - exp_labels: {
              job: batuta,
              severity: warning,
              instance: a,
              kind: tls_certificate,
              name: port 8443,
            }
            exp_annotations:
              summary: "The TLS certificate of a on port 8443 expires within 14 days."
              runbook_url: docs/operate/alerts.md#batutacertificateexpiring
  - interval: 1m
    input_series:
      - series: batuta_expiry_timestamp_seconds{job="batuta",kind="cluster_ca",cluster="prod",name="talos"}
        values: 7689600x90
      - series: batuta_expiry_timestamp_seconds{job="batuta",kind="cluster_ca",cluster="prod",name="etcd"}
        values: 7862400x90
      - series: batuta_expiry_timestamp_seconds{job="batuta",kind="api_ca",name="built-in"}
        values: 86400x90
    alert_rule_test:
      - { alertname: BatutaCAExpiring, eval_time: 59m, exp_alerts: [] }
      - alertname: BatutaCAExpiring
        eval_time: 63m
        exp_alerts:
          - exp_labels: {
              job: batuta,
              severity: warning,
              kind: cluster_ca,
              cluster: prod,
              name: talos,
            }
            exp_annotations:
              summary: "The talos CA of prod expires within 90 days."
              runbook_url: docs/operate/alerts.md#batutacaexpiring
          - exp_labels: { job: batuta, severity: warning, kind: api_ca, name: built-in }
            exp_annotations:
              summary: "The built-in CA of the server expires within 90 days."
              runbook_url: docs/operate/alerts.md#batutacaexpiring
  - interval: 1m
    input_series:
      - series: batuta_expiry_timestamp_seconds{job="batuta",kind="service_account_key",name="ci"}
        values: 1123200x90
      - series: batuta_expiry_timestamp_seconds{job="batuta",kind="join_token",name="default"}
        values: 1296000x90
    alert_rule_test:
      - { alertname: BatutaKeyExpiring, eval_time: 59m, exp_alerts: [] }
      - alertname: BatutaKeyExpiring
        eval_time: 63m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, kind: service_account_key, name: ci }
            exp_annotations:
              summary: "The service_account_key ci expires within 14 days, or has expired."
              runbook_url: docs/operate/alerts.md#batutakeyexpiring
  - interval: 1m
    input_series:
      - series: batuta_controller_waits{job="batuta",code="NoInstallDisk",severity="actionRequired"}
        values: 0 2x30
      - series: batuta_controller_waits{job="batuta",code="InvalidConfig",severity="actionRequired"}
        values: 0x30
      - series: batuta_controller_waits{job="batuta",code="ClusterPaused",severity="blocked"}
        values: 1x30
    alert_rule_test:
      - { alertname: BatutaActionRequired, eval_time: 9m, exp_alerts: [] }
      - alertname: BatutaActionRequired
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, code: NoInstallDisk }
            exp_annotations:
              summary: "An operation needs a person: NoInstallDisk."
              runbook_url: docs/operate/alerts.md#batutaactionrequired
  - name: a restart of the server resolves no alert
    interval: 1m
    input_series:
      - series: batuta_controller_waits{job="batuta",code="NoInstallDisk",severity="actionRequired"}
        values: 1x20 stale _ _ 1x5 0x20
      - series: batuta_server_backup_failed{job="batuta"}
        values: 1x20 stale _ _ 1x5 0x20
    alert_rule_test:
      - alertname: BatutaActionRequired
        eval_time: 23m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, code: NoInstallDisk }
            exp_annotations:
              summary: "An operation needs a person: NoInstallDisk."
              runbook_url: docs/operate/alerts.md#batutaactionrequired
      - alertname: BatutaServerBackupFailed
        eval_time: 26m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning }
            exp_annotations:
              summary: "The backups of the Batuta server fail."
              runbook_url: docs/operate/alerts.md#batutaserverbackupfailed
      - { alertname: BatutaActionRequired, eval_time: 36m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - series: batuta_machines{job="batuta",state="action_required"}
        values: 0 3x30
      - series: batuta_machines{job="batuta",state="changing"}
        values: 9x30
    alert_rule_test:
      - { alertname: BatutaMachinesNeedAction, eval_time: 14m, exp_alerts: [] }
      - alertname: BatutaMachinesNeedAction
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning }
            exp_annotations:
              summary: "3 machines need a person."
              runbook_url: docs/operate/alerts.md#batutamachinesneedaction
  - interval: 1m
    input_series:
      - series: batuta_cluster_kubernetes_api_ready{job="batuta",cluster="prod"}
        values: 1 0x30
      - series: batuta_cluster_state{job="batuta",cluster="prod",state="not_ready"}
        values: _ 1x30
      - series: batuta_cluster_kubernetes_api_ready{job="batuta",cluster="new"}
        values: 0x30
      - series: batuta_cluster_state{job="batuta",cluster="new",state="creating"}
        values: 1x30
    alert_rule_test:
      - { alertname: BatutaClusterAPIDown, eval_time: 9m, exp_alerts: [] }
      - alertname: BatutaClusterAPIDown
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: batuta, severity: critical, cluster: prod }
            exp_annotations:
              summary: "The Kubernetes API of cluster prod is unreachable."
              runbook_url: docs/operate/alerts.md#batutaclusterapidown
  - interval: 1m
    input_series:
      - series: batuta_cluster_state{job="batuta",cluster="prod",state="not_ready"}
        values: _ 1x30
      - series: batuta_cluster_state{job="batuta",cluster="edge",state="not_ready"}
        values: 1x30
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="edge",component="talos",state="upgrading"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="edge",state="healthy"}
        values: 5 4x9 3x9 4x9
      # The upgrade of this cluster does not advance.
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="prod",component="talos",state="upgrading"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="prod",state="healthy"}
        values: 4x30
      - series: batuta_cluster_machines{job="batuta",cluster="prod",state="unhealthy"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="edge",state="unhealthy"}
        values: 1x30
      # All machines of this cluster are healthy, and a change waits for a maintenance window.
      - series: batuta_cluster_state{job="batuta",cluster="waiting",state="not_ready"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="waiting",state="healthy"}
        values: 4x30
      - series: batuta_cluster_machines{job="batuta",cluster="waiting",state="unhealthy"}
        values: 0x30
      - series: batuta_cluster_kubernetes_api_ready{job="batuta",cluster="waiting"}
        values: 1x30
    alert_rule_test:
      - { alertname: BatutaClusterNotReady, eval_time: 19m, exp_alerts: [] }
      - alertname: BatutaClusterNotReady
        eval_time: 23m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, cluster: prod }
            exp_annotations:
              summary: "Cluster prod is not ready."
              runbook_url: docs/operate/alerts.md#batutaclusternotready
  - interval: 1m
    input_series:
      - series: batuta_cluster_machines{job="batuta",cluster="site",state="disconnected"}
        values: 0 200x30
      - series: batuta_cluster_machines{job="batuta",cluster="reboots",state="disconnected"}
        values: 0 1x14 0x20
      - series: batuta_cluster_machines{job="batuta",cluster="edge",state="disconnected"}
        values: 1x30
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="edge",component="talos",state="upgrading"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="edge",state="healthy"}
        values: 5 4x9 3x9 4x9
      # The upgrade of this cluster does not advance.
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="site",component="talos",state="upgrading"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="site",state="healthy"}
        values: 4x30
    alert_rule_test:
      - { alertname: BatutaMachinesDisconnected, eval_time: 19m, exp_alerts: [] }
      - alertname: BatutaMachinesDisconnected
        eval_time: 23m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, cluster: site }
            exp_annotations:
              summary: "200 machines of cluster site are disconnected."
              runbook_url: docs/operate/alerts.md#batutamachinesdisconnected
  - interval: 1m
    input_series:
      - series: batuta_cluster_etcd_members{job="batuta",cluster="prod"}
        values: 3x30
      - series: batuta_cluster_etcd_members_healthy{job="batuta",cluster="prod"}
        values: 3 1x30
      - series: batuta_cluster_etcd_members{job="batuta",cluster="edge"}
        values: 3x30
      - series: batuta_cluster_etcd_members_healthy{job="batuta",cluster="edge"}
        values: 3x30
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="prod",component="talos",state="upgrading"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="prod",state="healthy"}
        values: 5 4x9 3x9 4x9
      # A control plane that is out of service excuses one member, and no more.
      - series: batuta_cluster_control_planes_out_of_service{job="batuta",cluster="prod"}
        values: 1x30
      - series: batuta_cluster_etcd_members{job="batuta",cluster="serviced"}
        values: 3x30
      - series: batuta_cluster_etcd_members_healthy{job="batuta",cluster="serviced"}
        values: 2x30
      - series: batuta_cluster_control_planes_out_of_service{job="batuta",cluster="serviced"}
        values: 1x30
      # The control planes of this cluster reboot one after another.
      - series: batuta_cluster_etcd_members{job="batuta",cluster="rolling"}
        values: 3x30
      - series: batuta_cluster_etcd_members_healthy{job="batuta",cluster="rolling"}
        values: 3 2x30
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="rolling",component="talos",state="upgrading"}
        values: 1x30
      - series: batuta_cluster_machines{job="batuta",cluster="rolling",state="healthy"}
        values: 3 2x8 3 2x8 3 2x9
    alert_rule_test:
      - { alertname: BatutaEtcdMemberUnhealthy, eval_time: 19m, exp_alerts: [] }
      - alertname: BatutaEtcdMemberUnhealthy
        eval_time: 23m
        exp_alerts:
          - exp_labels: { job: batuta, severity: critical, cluster: prod }
            exp_annotations:
              summary: "2 etcd members of cluster prod are unhealthy."
              runbook_url: docs/operate/alerts.md#batutaetcdmemberunhealthy
  - interval: 1m
    input_series:
      - series: batuta_cluster_etcd_database_size_bytes{job="batuta",cluster="prod"}
        values: 0 1800000000x30
      - series: batuta_cluster_etcd_database_size_bytes{job="batuta",cluster="edge"}
        values: 1700000000x30
    alert_rule_test:
      - { alertname: BatutaEtcdDatabaseLarge, eval_time: 14m, exp_alerts: [] }
      - alertname: BatutaEtcdDatabaseLarge
        eval_time: 18m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, cluster: prod }
            exp_annotations:
              summary: "The etcd database of cluster prod has reached 80% of the default quota."
              runbook_url: docs/operate/alerts.md#batutaetcddatabaselarge
  - interval: 1m
    input_series:
      - series: batuta_cluster_backup_overdue{job="batuta",cluster="prod"}
        values: 0 1x30
      - series: batuta_cluster_backup_overdue{job="batuta",cluster="edge"}
        values: 0x30
    alert_rule_test:
      - { alertname: BatutaEtcdBackupOverdue, eval_time: 9m, exp_alerts: [] }
      - alertname: BatutaEtcdBackupOverdue
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, cluster: prod }
            exp_annotations:
              summary: "The last etcd backup of cluster prod is older than two intervals."
              runbook_url: docs/operate/alerts.md#batutaetcdbackupoverdue
  - interval: 1m
    input_series:
      # The first retry succeeds, and later backups keep failing.
      - series: batuta_server_backup_failed{job="batuta"}
        values: 1x5 0x14 1x30
      - series: batuta_server_backup_overdue{job="batuta"}
        values: 0x29 1x20
    alert_rule_test:
      - { alertname: BatutaServerBackupFailed, eval_time: 17m, exp_alerts: [] }
      - alertname: BatutaServerBackupFailed
        eval_time: 38m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning }
            exp_annotations:
              summary: "The backups of the Batuta server fail."
              runbook_url: docs/operate/alerts.md#batutaserverbackupfailed
      - { alertname: BatutaServerBackupOverdue, eval_time: 38m, exp_alerts: [] }
      - alertname: BatutaServerBackupOverdue
        eval_time: 42m
        exp_alerts:
          - exp_labels: { job: batuta, severity: critical }
            exp_annotations:
              summary: "The last backup of the Batuta server is older than two intervals."
              runbook_url: docs/operate/alerts.md#batutaserverbackupoverdue
  - interval: 1m
    input_series:
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="prod",component="talos",state="failed"}
        values: _ 1x30
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="prod",component="kubernetes",state="idle"}
        values: 1x30
    alert_rule_test:
      - { alertname: BatutaUpgradeFailed, eval_time: 9m, exp_alerts: [] }
      - alertname: BatutaUpgradeFailed
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning, cluster: prod, component: talos }
            exp_annotations:
              summary: "The talos upgrade of cluster prod has stopped."
              runbook_url: docs/operate/alerts.md#batutaupgradefailed
  - interval: 1m
    input_series:
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="prod",component="kubernetes",state="manifests_pending"}
        values: _ 1x90
      - series: batuta_cluster_upgrade_state{job="batuta",cluster="edge",component="kubernetes",state="idle"}
        values: 1x90
    alert_rule_test:
      - { alertname: BatutaManifestsPending, eval_time: 59m, exp_alerts: [] }
      - alertname: BatutaManifestsPending
        eval_time: 63m
        exp_alerts:
          - exp_labels: { job: batuta, severity: info, cluster: prod }
            exp_annotations:
              summary: "The Kubernetes upgrade of cluster prod still needs its bootstrap manifests."
              runbook_url: docs/operate/alerts.md#batutamanifestspending
  - interval: 1m
    input_series:
      - series: batuta_staged_upgrades{job="batuta",phase="failed"}
        values: 0 1x9 0x9
      - series: batuta_staged_upgrades{job="batuta",phase="paused"}
        values: 1x16
    alert_rule_test:
      - { alertname: BatutaStagedUpgradeFailed, eval_time: 4m, exp_alerts: [] }
      - alertname: BatutaStagedUpgradeFailed
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: batuta, severity: warning }
            exp_annotations:
              summary: "A staged upgrade has stopped at a failure."
              runbook_url: docs/operate/alerts.md#batutastagedupgradefailed
      - { alertname: BatutaStagedUpgradeFailed, eval_time: 16m, exp_alerts: [] }
