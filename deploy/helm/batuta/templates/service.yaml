{{- include "batuta.eachServer" (list . "batuta.service") }}

{{- define "batuta.service" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "batuta.name" . }}
  labels: {{- include "batuta.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  selector: {{- include "batuta.selector" . | nindent 4 }}
  ports:
    - { name: api, port: 8443, targetPort: api }
    - { name: kubernetes, port: 8095, targetPort: kubernetes }
    - { name: join, port: 8090, targetPort: join }
    - { name: wireguard, port: 50180, targetPort: wireguard, protocol: UDP }
{{- end }}
