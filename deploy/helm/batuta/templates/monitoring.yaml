{{- include "batuta.eachServer" (list . "batuta.monitoring") }}

{{- define "batuta.monitoring" }}
{{- if .Values.monitoring.enabled }}
{{- $config := include "batuta.config" . | fromYaml }}
{{- if not $config.auth.publicMetrics }}
{{- fail "monitoring.enabled needs config.auth.publicMetrics: true, because Prometheus cannot sign in" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "batuta.name" . }}
  labels: {{- merge (include "batuta.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "batuta.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: api
      scheme: https
      tlsConfig: {{- merge (deepCopy .Values.monitoring.tlsConfig) (dict "serverName" .Values.domain) | toYaml | nindent 8 }}
      relabelings:
        - action: replace
          targetLabel: job
          replacement: {{ printf "batuta/%s/%s" .Release.Namespace .Release.Name | quote }}
{{- /* The rules cover all servers. */}}
{{- if and .Values.monitoring.rules (not .IsExtra) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "batuta.name" . }}
  labels: {{- merge (include "batuta.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
{{- $runbook := .Values.monitoring.runbookUrl | default (printf "%s/ui/help/operate/alerts" $config.api.advertisedUrl) }}
spec: {{- .Values.monitoring.rules | replace "docs/operate/alerts.md" $runbook | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
