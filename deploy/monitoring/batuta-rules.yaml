# Prometheus alert rules for the Batuta server. The name of the scrape job must start with "batuta".
# keep_firing_for (Prometheus 2.42 or newer) keeps a restart of the server from resolving an alert.
groups:
  - name: batuta-server
    rules:
      - alert: BatutaDown
        expr: up{job=~"batuta.*"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape the Batuta server {{ $labels.instance }}."
          runbook_url: docs/operate/alerts.md#batutadown
      - alert: BatutaNoActiveServer
        expr: max by (job) (batuta_leader) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No Batuta server is active."
          runbook_url: docs/operate/alerts.md#batutanoactiveserver
      - alert: BatutaStateNotWritable
        expr: batuta_state_writable == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its state."
          runbook_url: docs/operate/alerts.md#batutastatenotwritable
      - alert: BatutaStateWritesFailed
        expr: increase(batuta_state_write_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Writes to the state of {{ $labels.instance }} have failed."
          runbook_url: docs/operate/alerts.md#batutastatewritesfailed
      - alert: BatutaInternalError
        expr: |
          sum by (job, instance) (
            increase(batuta_grpc_panics_total[15m]) > 0
            or increase(batuta_controller_crashes_total[15m]) > 0
            or (batuta_controller_crashes_total unless batuta_controller_crashes_total offset 15m)
          ) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} had an internal error."
          runbook_url: docs/operate/alerts.md#batutainternalerror
      - alert: BatutaAuditEventsLost
        expr: |
          increase(batuta_audit_events_total{fate="lost"}[15m]) > 0
          or (batuta_audit_events_total{fate="lost"} > 0 unless batuta_audit_events_total offset 15m)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not write audit events."
          runbook_url: docs/operate/alerts.md#batutaauditeventslost
      - alert: BatutaGitSourceNotSynced
        expr: max by (job, source) (batuta_git_source_synced) == 0
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The latest commit of git source {{ $labels.source }} is not applied."
          runbook_url: docs/operate/alerts.md#batutagitsourcenotsynced
      - alert: BatutaNotificationTargetFailing
        expr: max by (job, target) (batuta_notification_target_failing) == 1
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Notifications to target {{ $labels.target }} are not delivered."
          runbook_url: docs/operate/alerts.md#batutanotificationtargetfailing
      - alert: BatutaCertificateExpiring
        expr: batuta_expiry_timestamp_seconds{kind="tls_certificate"} - time() < 14 * 86400
        for: 1h
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} on {{ $labels.name }} expires within 14 days."
          runbook_url: docs/operate/alerts.md#batutacertificateexpiring
      - alert: BatutaCAExpiring
        expr: |
          min by (job, kind, cluster, name) (batuta_expiry_timestamp_seconds{kind=~"api_ca|cluster_ca"})
          - time() < 90 * 86400
        for: 1h
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The {{ $labels.name }} CA of {{ or $labels.cluster "the server" }} expires within 90 days.'
          runbook_url: docs/operate/alerts.md#batutacaexpiring
      - alert: BatutaKeyExpiring
        expr: |
          min by (job, kind, name) (batuta_expiry_timestamp_seconds{kind=~"service_account_key|join_token"})
          - time() < 14 * 86400
        for: 1h
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} expires within 14 days, or has expired."
          runbook_url: docs/operate/alerts.md#batutakeyexpiring
  - name: batuta-clusters
    rules:
      - alert: BatutaActionRequired
        expr: sum by (job, code) (batuta_controller_waits{severity="actionRequired"}) > 0
        for: 10m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An operation needs a person: {{ $labels.code }}."
          runbook_url: docs/operate/alerts.md#batutaactionrequired
      - alert: BatutaMachinesNeedAction
        expr: max by (job) (batuta_machines{state="action_required"}) > 0
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} machines need a person."
          runbook_url: docs/operate/alerts.md#batutamachinesneedaction
      - alert: BatutaClusterAPIDown
        expr: |
          max by (job, cluster) (batuta_cluster_kubernetes_api_ready) == 0
          and on (job, cluster) batuta_cluster_state{state="not_ready"}
        for: 10m
        keep_firing_for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The Kubernetes API of cluster {{ $labels.cluster }} is unreachable."
          runbook_url: docs/operate/alerts.md#batutaclusterapidown
      # A cluster with a pending change is not ready either, although all its machines are healthy.
      # An upgrade excuses unready machines only while it advances: it can wait for days.
      - alert: BatutaClusterNotReady
        expr: |
          max by (job, cluster) (batuta_cluster_state{state="not_ready"})
          and on (job, cluster) (
            batuta_cluster_machines{state!~"healthy|out_of_service"} > 0
            or batuta_cluster_kubernetes_api_ready == 0
          )
          unless on (job, cluster) (
            batuta_cluster_upgrade_state{state=~"upgrading|reverting"}
            and on (job, cluster) changes(batuta_cluster_machines{state="healthy"}[20m]) > 0
          )
        for: 20m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }} is not ready."
          runbook_url: docs/operate/alerts.md#batutaclusternotready
      - alert: BatutaMachinesDisconnected
        expr: |
          max by (job, cluster) (batuta_cluster_machines{state="disconnected"}) > 0
          unless on (job, cluster) (
            batuta_cluster_upgrade_state{state=~"upgrading|reverting"}
            and on (job, cluster) changes(batuta_cluster_machines{state="healthy"}[20m]) > 0
          )
        for: 20m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} machines of cluster {{ $labels.cluster }} are disconnected."
          runbook_url: docs/operate/alerts.md#batutamachinesdisconnected
      # An upgrade that advances excuses one member: the sample can miss the time between two reboots.
      - alert: BatutaEtcdMemberUnhealthy
        expr: |
          max by (job, cluster) (batuta_cluster_etcd_members - batuta_cluster_etcd_members_healthy) > 0
          unless on (job, cluster) (
            max by (job, cluster) (batuta_cluster_etcd_members - batuta_cluster_etcd_members_healthy)
            <= max by (job, cluster) (batuta_cluster_control_planes_out_of_service)
          )
          unless on (job, cluster) (
            batuta_cluster_etcd_members - batuta_cluster_etcd_members_healthy == 1
            and on (job, cluster) batuta_cluster_upgrade_state{state=~"upgrading|reverting"}
            and on (job, cluster) changes(batuta_cluster_machines{state="healthy"}[20m]) > 0
          )
        for: 20m
        keep_firing_for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} etcd members of cluster {{ $labels.cluster }} are unhealthy."
          runbook_url: docs/operate/alerts.md#batutaetcdmemberunhealthy
      - alert: BatutaEtcdDatabaseLarge
        expr: max by (job, cluster) (batuta_cluster_etcd_database_size_bytes) > 0.8 * 2 * 1024 ^ 3
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The etcd database of cluster {{ $labels.cluster }} has reached 80% of the default quota."
          runbook_url: docs/operate/alerts.md#batutaetcddatabaselarge
      - alert: BatutaEtcdBackupOverdue
        expr: max by (job, cluster) (batuta_cluster_backup_overdue) == 1
        for: 10m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last etcd backup of cluster {{ $labels.cluster }} is older than two intervals."
          runbook_url: docs/operate/alerts.md#batutaetcdbackupoverdue
      - alert: BatutaServerBackupFailed
        expr: max by (job) (batuta_server_backup_failed) == 1
        for: 15m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The backups of the Batuta server fail."
          runbook_url: docs/operate/alerts.md#batutaserverbackupfailed
      - alert: BatutaServerBackupOverdue
        expr: max by (job) (batuta_server_backup_overdue) == 1
        for: 10m
        keep_firing_for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The last backup of the Batuta server is older than two intervals."
          runbook_url: docs/operate/alerts.md#batutaserverbackupoverdue
      - alert: BatutaUpgradeFailed
        expr: max by (job, cluster, component) (batuta_cluster_upgrade_state{state="failed"})
        for: 10m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.component }} upgrade of cluster {{ $labels.cluster }} has stopped."
          runbook_url: docs/operate/alerts.md#batutaupgradefailed
      - alert: BatutaStagedUpgradeFailed
        expr: max by (job) (batuta_staged_upgrades{phase="failed"}) > 0
        for: 5m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A staged upgrade has stopped at a failure."
          runbook_url: docs/operate/alerts.md#batutastagedupgradefailed
      - alert: BatutaManifestsPending
        expr: max by (job, cluster) (batuta_cluster_upgrade_state{state="manifests_pending"})
        for: 1h
        keep_firing_for: 5m
        labels: { severity: info }
        annotations:
          summary: "The Kubernetes upgrade of cluster {{ $labels.cluster }} still needs its bootstrap manifests."
          runbook_url: docs/operate/alerts.md#batutamanifestspending
