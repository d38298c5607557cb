{{- define "batuta.name" -}}
{{- ternary .Release.Name (printf "%s-batuta" .Release.Name) (contains "batuta" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "batuta.selector" -}}
app.kubernetes.io/name: batuta
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "batuta.labels" -}}
{{ include "batuta.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "batuta.defaults" -}}
{{- $domain := required "Set domain to the DNS name of the server" .Values.domain -}}
# Without a scheme, a new server uses TLS and an existing one keeps its scheme.
machineApiAdvertisedUrl: {{ printf "%s:8090" $domain | quote }}
wireguard:
  advertisedEndpoint: {{ printf "%s:50180" $domain | quote }}
  mode: user
api:
  bindAddress: 0.0.0.0:8443
  advertisedUrl: {{ printf "https://%s:8443" $domain | quote }}
  {{- if .Values.tls.existingSecret }}
  tls:
    certificate: /run/tls/tls.crt
    key: /run/tls/tls.key
  {{- end }}
auth:
  enabled: true
state:
  key:
    env: BATUTA_STATE_KEY
etcdBackup:
  folder: /var/lib/batuta/backups
{{- end -}}

{{/* The server's batuta.yaml. */}}
{{- define "batuta.config" -}}
{{- mergeOverwrite (include "batuta.defaults" . | fromYaml) (deepCopy .Values.config) | toYaml -}}
{{- end -}}

{{/* Renders a template for the main server, and for each extra server as if it were a release. */}}
{{- define "batuta.eachServer" -}}
{{- $root := first . }}
{{- $template := last . }}
{{- $servers := list $root }}
{{- range $name, $own := $root.Values.extraServers }}
{{- if not (regexMatch "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$" $name) }}
{{- fail (printf "extraServers: the name %q must consist of lower-case letters, digits and dashes" $name) }}
{{- end }}
{{- $etcd := dict "prefix" (printf "/batuta/%s" $name) "serverName" $name }}
{{- $values := mergeOverwrite (deepCopy (omit $root.Values "extraServers")) (dict "config" (dict "state" (dict "etcd" $etcd))) (deepCopy ($own | default dict)) }}
{{- $release := dict "Name" (printf "%s-%s" $root.Release.Name $name) "Namespace" $root.Release.Namespace "Service" $root.Release.Service }}
{{- $servers = append $servers (dict "Values" $values "Release" $release "Chart" $root.Chart "IsExtra" true) }}
{{- end }}
{{- if $root.Values.extraServers }}
{{- include "batuta.checkServers" $servers }}
{{- end }}
{{- range $servers }}
{{- with include $template . | trim }}
---
{{ . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Fails if two servers share a name, an address or keys in etcd. */}}
{{- define "batuta.checkServers" -}}
{{- $all := list }}
{{- range . }}
{{- $config := include "batuta.config" . | fromYaml }}
{{- if not (and (eq (dig "state" "kind" "" $config) "etcd") (dig "state" "etcd" "endpoints" list $config)) }}
{{- fail "extraServers needs an external etcd: set config.state.kind and config.state.etcd.endpoints" }}
{{- end }}
{{- $one := dict "name" (include "batuta.name" .) "prefix" (printf "%s/" (dig "state" "etcd" "prefix" "/cosi" $config)) }}
{{- $_ := set $one "addresses" (list $config.machineApiAdvertisedUrl $config.api.advertisedUrl $config.wireguard.advertisedEndpoint) }}
{{- range $other := $all }}
{{- if eq $one.name $other.name }}
{{- fail (printf "Two servers get the name %s: shorten the name of the release" $one.name) }}
{{- end }}
{{- range $one.addresses }}
{{- if has . $other.addresses }}
{{- fail (printf "%s and %s share the address %s: give each server its own domain" $other.name $one.name .) }}
{{- end }}
{{- end }}
{{- if or (hasPrefix $one.prefix $other.prefix) (hasPrefix $other.prefix $one.prefix) }}
{{- fail (printf "The etcd prefixes of %s and %s overlap: change config.state.etcd.prefix of the new server" $other.name $one.name) }}
{{- end }}
{{- end }}
{{- $all = append $all $one }}
{{- end }}
{{- end -}}
