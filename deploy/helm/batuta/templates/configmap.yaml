{{- include "batuta.eachServer" (list . "batuta.configmap") }}

{{- define "batuta.configmap" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "batuta.name" . }}
  labels: {{- include "batuta.labels" . | nindent 4 }}
data:
  batuta.yaml: | {{- include "batuta.config" . | nindent 4 }}
{{- end }}
