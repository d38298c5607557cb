# Replace batuta.example.org with the DNS name of this host. All keys: docs/reference/configuration.md
# Without a scheme, a new server uses TLS and an existing one keeps its scheme. grpc:// is plain text.
machineApiAdvertisedUrl: batuta.example.org:8090
wireguard:
  advertisedEndpoint: batuta.example.org:50180
  mode: user # needs no capabilities
api:
  bindAddress: 0.0.0.0:8443
  advertisedUrl: https://batuta.example.org:8443
auth:
  enabled: true
state:
  key:
    env: BATUTA_STATE_KEY
imageFactory:
  baseUrl: https://factory.talos.dev
  # Clusters may use these versions, with every compatible Talos release of the factory.
  kubernetesVersions: ["1.34.1", "1.35.0"]
etcdBackup:
  folder: /var/lib/batuta/backups
