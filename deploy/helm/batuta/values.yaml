# Required: the DNS name of the Service. It becomes part of the machines' images.
domain: ""

image:
  # Required: the repository that you pushed the image to.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

stateKey:
  # Required: a Secret with the state key. The chart never generates a key, because a new key
  # cannot read the existing state.
  existingSecret: ""
  key: state-key

tls:
  # A Secret of type kubernetes.io/tls for the API and the Kubernetes proxy. It is mounted at
  # /run/tls. Default: a certificate from the server's built-in CA.
  existingSecret: ""

# Keys of batuta.yaml. They override the keys that the chart derives from the values above.
# Do not change the listen ports: the Service and the probes use the chart's.
config:
  imageFactory:
    baseUrl: https://factory.talos.dev
    kubernetesVersions: ["1.34.1", "1.35.0"]

# More than one needs tls.existingSecret and an external etcd in config.state.
replicas: 1

# Further servers on the same etcd, by name. Each takes the values of this file and overrides some,
# at least the domain. Its etcd prefix is /batuta/NAME.
#   west: { domain: west.example.org }
extraServers: {}

service:
  type: LoadBalancer
  annotations: {}
  # Local keeps the clients' addresses, which rate limits and the audit log use.
  externalTrafficPolicy: Local

persistence:
  size: 20Gi
  # Default: the cluster's default StorageClass.
  storageClass: ""

monitoring:
  # A PodMonitor for the Prometheus Operator. Needs config.auth.publicMetrics.
  enabled: false
  # The text of a PrometheusRule: --set-file monitoring.rules=deploy/monitoring/batuta-rules.yaml
  rules: ""
  # The labels by which your Prometheus selects both.
  labels: {}
  # The PodMonitor's tlsConfig. Set "ca" unless a public CA issued the server's certificate.
  tlsConfig: {}
  # The page that alerts link to. Default: the manual that the server itself serves.
  runbookUrl: ""

resources:
  requests:
    cpu: 250m
    memory: 512Mi

extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
