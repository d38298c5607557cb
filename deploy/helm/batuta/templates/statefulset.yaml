{{- include "batuta.eachServer" (list . "batuta.statefulset") }}

{{- define "batuta.statefulset" }}
{{- $config := include "batuta.config" . | fromYaml }}
{{- $hasStandbys := gt (int .Values.replicas) 1 }}
{{- if and $hasStandbys (not (and (eq (dig "state" "kind" "" $config) "etcd") (dig "state" "etcd" "endpoints" list $config))) }}
{{- fail "More than one replica needs an external etcd: set config.state.kind and config.state.etcd.endpoints" }}
{{- end }}
{{- $hasTls := dig "api" "tls" "enabled" true $config }}
{{- if and $hasStandbys $hasTls (not (dig "api" "tls" "certificate" "" $config)) }}
{{- fail "More than one replica needs a shared certificate: set tls.existingSecret" }}
{{- end }}
{{- $scheme := ternary "HTTPS" "HTTP" $hasTls -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "batuta.name" . }}
  labels: {{- include "batuta.labels" . | nindent 4 }}
  {{- if $hasStandbys }}
  annotations:
    batuta.altlinux.org/standbys: "true"
  {{- end }}
spec:
  serviceName: {{ include "batuta.name" . }}
  replicas: {{ .Values.replicas }}
  # A standby is never ready, so an ordered start or a rolling update would wait for it forever.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ ternary "OnDelete" "RollingUpdate" $hasStandbys }}
    {{- if not $hasStandbys }}
    rollingUpdate: { partition: 0 }
    {{- end }}
  selector:
    matchLabels: {{- include "batuta.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "batuta.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "batuta.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise every start would make the server's private files accessible to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: batuta
          image: "{{ required "Set image.repository to the repository of the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: BATUTA_STATE_KEY
              valueFrom:
                secretKeyRef:
                  name: {{ required "Set stateKey.existingSecret to the Secret with the state key" .Values.stateKey.existingSecret | quote }}
                  key: {{ .Values.stateKey.key | quote }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: api, containerPort: 8443 }
            - { name: kubernetes, containerPort: 8095 }
            - { name: join, containerPort: 8090 }
            - { name: wireguard, containerPort: 50180, protocol: UDP }
          # The first start of a new release may copy and migrate the state.
          startupProbe:
            httpGet: { path: /healthz, port: api, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /healthz, port: api, scheme: {{ $scheme }} }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: api, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/batuta }
            - { name: config, mountPath: /etc/batuta, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.tls.existingSecret }}
            - { name: tls, mountPath: /run/tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "batuta.name" . }}
        - name: tmp
          emptyDir: {}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
{{- end }}
