# Configuration of the server. Every key: /usr/share/doc/batuta/reference/configuration.md
# After a change: batuta serve --config /etc/batuta/batuta.yaml --check-config
#                 systemctl restart batuta

# Where machines ask to join, as they reach this host.
# Without a scheme, a new server uses TLS and an existing one keeps its scheme. grpc:// is plain text.
machineApiAdvertisedUrl: @ADDRESS@:8090

wireguard:
  # Where machines reach the tunnel (UDP).
  advertisedEndpoint: @ADDRESS@:50180

state:
  kind: sqlite
  sqlite:
    path: /var/lib/batuta/state.sqlite
  # /etc/batuta/state-key, made at the installation. Keep a copy of it elsewhere: without it the state
  # cannot be read.
  key:
    credential: state-key

etcdBackup:
  folder: /var/lib/batuta/backups

# What clusters may be made of.
talosVersions:
  - version: "1.12.10"
    kubernetes: ["1.34.1"]
