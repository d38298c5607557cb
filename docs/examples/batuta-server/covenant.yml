# What the scenarios "create" and "converge" share.
input:
  admins:
    type: array
    required: true
    min_items: 1
    items:
      type: object
      required: [name, keys]
      properties:
        name: { type: string, pattern: "[a-z][a-z0-9-]*" }
        keys: { type: array, min_items: 1, items: { type: string } }
  ssh_port: { type: integer, default: 22, description: The port on which sshd already listens }
  package: { type: string, required: true, description: The name of Batuta's package in files/ }
  domain: { type: string, required: true, format: fqdn }
  image_factory: { type: string, format: uri, default: "https://factory.talos.dev" }
  recovery_key: { type: string, required: true, pattern: "age1[a-z0-9]+" }
  certificate: { type: string, required: true, description: The certificate chain in PEM }
  private_key: { type: string, required: true, secret: true, vault_scope: "secret/batuta/*" }
state_changes:
  - { set: domain, value: "${ input.domain }" }
  - { set: package, value: "${ input.package }" }
